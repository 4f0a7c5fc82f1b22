FROM programs/base
RUN mkdir -p /mosquitto/config /mosquitto/data /mosquitto/log && chown -R mosquitto /mosquitto
VOLUME /mosquitto/data /mosquitto/log
CMD ["mosquitto", "-c", "/mosquitto/config/mosquitto.conf"]
