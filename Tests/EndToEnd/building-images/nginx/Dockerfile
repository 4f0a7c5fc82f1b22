# Debian's nginx with the sites, the log and the start of the official image.
ARG BASE
FROM $BASE
RUN rm /etc/nginx/sites-enabled/default && mkdir -p /var/log/nginx && ln -sf /dev/stderr /var/log/nginx/error.log
EXPOSE 80
STOPSIGNAL SIGQUIT
CMD ["nginx", "-g", "daemon off;"]
