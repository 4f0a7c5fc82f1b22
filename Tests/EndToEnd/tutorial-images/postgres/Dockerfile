# Debian's PostgreSQL with the user, paths and start of the official image.
FROM programs/household
ENV PGDATA=/var/lib/postgresql/data PATH=$PATH:/usr/lib/postgresql/17/bin
RUN groupmod -o -g 999 postgres && usermod -o -u 999 -g 999 postgres && \
    install -d -o postgres -g postgres -m 1777 $PGDATA /run/postgresql
COPY docker-entrypoint.sh /usr/local/bin/
VOLUME /var/lib/postgresql/data
EXPOSE 5432
STOPSIGNAL SIGINT
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["postgres"]
