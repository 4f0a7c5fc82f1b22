FROM programs/base
ENV PGDATA=/var/lib/postgresql/data PATH=$PATH:/usr/lib/postgresql/17/bin
RUN install -d -o postgres -g postgres -m 700 $PGDATA /run/postgresql
COPY start /start
VOLUME /var/lib/postgresql/data
STOPSIGNAL SIGINT
CMD ["sh", "/start"]
