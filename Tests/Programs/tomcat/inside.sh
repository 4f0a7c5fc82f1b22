# shellcheck shell=sh
name=p$(date +%s%N)
echo '<% System.gc(); %><%= 6 * 7 %>' >"$CATALINA_BASE/webapps/ROOT/$name.jsp"
soon "curl -s localhost:8080/$name.jsp | grep -x 42" 'a new page is not compiled'
