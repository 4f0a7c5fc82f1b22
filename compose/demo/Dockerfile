# The demo's apps: small programs that keep their state only in memory. So a move that loses the memory is noticed.
# It also has Mosquitto, Redis and SQLite with their clients, for the demo and the tests (see Tests/Programs).
# compose/images packs it, with a Debian file system that has those programs in place of the first stage.
FROM debian:trixie-slim AS packages
RUN apt-get update && apt-get install -y --no-install-recommends python3 redis-server mosquitto sqlite3 python3-paho-mqtt python3-redis

FROM packages AS demo
COPY programs/ /usr/local/lib/demo/
ENV PYTHONDONTWRITEBYTECODE=1 PYTHONUNBUFFERED=1 PATH=/usr/local/lib/demo:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
CMD ["counter"]
