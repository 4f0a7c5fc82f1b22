# Home Assistant under s6, with the processes and paths of s6-overlay. Scripts stand in for its own programs.
FROM programs/hass
COPY --from=programs/s6 / /
COPY init /init
COPY halt shutdownd /etc/s6-overlay/
COPY run finish /etc/services.d/home-assistant/
ENV PATH=/opt/hass/bin:$PATH
WORKDIR /config
ENTRYPOINT ["/init"]
