FROM programs/base
ENV CATALINA_HOME=/usr/share/tomcat10 CATALINA_BASE=/var/lib/tomcat10 CATALINA_TMPDIR=/tmp
RUN mkdir -p /var/log/tomcat10 /var/cache/tomcat10 $CATALINA_BASE/webapps/ROOT && \
    sed -i 's/<Connector port="8080"/& maxKeepAliveRequests="-1"/' /etc/tomcat10/server.xml && \
    echo '<%! int count; %><%@ page session="false" %><%= ++count %>' >$CATALINA_BASE/webapps/ROOT/count.jsp
CMD ["/usr/share/tomcat10/bin/catalina.sh", "run"]
