FROM programs/more
ENV HOME=/var/lib/rabbitmq PATH=/usr/lib/rabbitmq/bin:$PATH
RUN install -d -o rabbitmq -g rabbitmq /var/log/rabbitmq && \
    printf 'loopback_users.guest = false\nlog.console = true\nlog.file = false\n' >/etc/rabbitmq/rabbitmq.conf
VOLUME /var/lib/rabbitmq
CMD ["gosu", "rabbitmq", "rabbitmq-server"]
