FROM programs/base
COPY --from=programs/traefik /opt/traefik/bin/traefik /usr/local/bin/
ENTRYPOINT ["traefik"]
