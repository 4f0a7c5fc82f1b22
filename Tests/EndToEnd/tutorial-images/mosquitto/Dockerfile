# Debian's Mosquitto with the user, paths and start of the official image.
ARG BASE=programs/household
FROM $BASE
RUN groupmod -g 1883 mosquitto && usermod -u 1883 -g 1883 mosquitto && \
    install -d -o mosquitto -g mosquitto /mosquitto /mosquitto/config /mosquitto/data /mosquitto/log && \
    touch /mosquitto/config/mosquitto.conf
COPY docker-entrypoint.sh /
VOLUME /mosquitto/data /mosquitto/log
EXPOSE 1883
ENTRYPOINT ["/docker-entrypoint.sh"]
CMD ["/usr/sbin/mosquitto", "-c", "/mosquitto/config/mosquitto.conf"]
