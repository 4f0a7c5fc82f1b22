FROM programs/base
COPY programs.conf /etc/supervisor/conf.d/
COPY site.conf /etc/nginx/conf.d/
COPY count.php /var/www/html/
RUN mkdir -p /run/php /var/log/nginx /var/log/supervisor
CMD ["supervisord", "-n", "-c", "/etc/supervisor/supervisord.conf"]
