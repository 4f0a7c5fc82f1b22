FROM debian:trixie-slim AS packages
RUN apt-get update && \
    apt-get install -y --no-install-recommends python3 python3-paho-mqtt libjs-dygraphs && \
    rm -rf /var/lib/apt/lists/*

FROM packages AS programs
ENV PYTHONUNBUFFERED=1
WORKDIR /app
COPY programs/ ./
USER nobody

FROM nginx:alpine AS chart
COPY --from=packages /usr/share/javascript/dygraphs/dygraph.min.js /usr/share/javascript/dygraphs/dygraph.css /srv/
COPY chart/index.html chart/chart.js /srv/
COPY chart/nginx.conf /etc/nginx/conf.d/default.conf
