FROM programs/more
ENV XDG_CONFIG_HOME=/config XDG_DATA_HOME=/data
RUN echo OK >/srv/first && printf ':80 {\n\troot * /srv\n\tfile_server\n}\n' >/etc/caddy/Caddyfile
CMD ["caddy", "run", "--config", "/etc/caddy/Caddyfile", "--adapter", "caddyfile"]
