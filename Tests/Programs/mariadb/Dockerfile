FROM programs/more
RUN install -d -o mysql -g mysql /var/lib/mysql /run/mysqld && sed -i '/^bind-address/d' /etc/mysql/mariadb.conf.d/50-server.cnf
COPY start /start
VOLUME /var/lib/mysql
CMD ["sh", "/start"]
