FROM programs/base
RUN mkdir -p /var/log/apache2 && ln -sf /dev/stderr /var/log/apache2/error.log && ln -sf /dev/stdout /var/log/apache2/access.log && \
    sed -i 's/^MaxKeepAliveRequests.*/MaxKeepAliveRequests 0/; s/^KeepAliveTimeout.*/KeepAliveTimeout 60/' /etc/apache2/apache2.conf
COPY count.php /var/www/html/
STOPSIGNAL SIGWINCH
CMD ["bash", "-c", ". /etc/apache2/envvars && mkdir -p $APACHE_RUN_DIR && exec apache2 -DFOREGROUND"]
