FROM programs/base
COPY --from=programs/hass /opt/hass /opt/hass
COPY run /etc/s6/hass/run
RUN chmod +x /etc/s6/*/run
CMD ["sh", "-c", "cp -r /etc/s6 /run/services && exec s6-svscan /run/services"]
