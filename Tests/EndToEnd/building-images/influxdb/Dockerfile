# Debian's InfluxDB with the paths and the start of the official image.
ARG BASE
FROM $BASE
RUN rm -rf /var/lib/influxdb && mkdir /var/lib/influxdb
VOLUME /var/lib/influxdb
EXPOSE 8086
CMD ["influxd"]
