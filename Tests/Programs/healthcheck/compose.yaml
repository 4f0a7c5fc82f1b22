# A health check runs at nearly every moment, so each move meets one.
services:
  app:
    image: programs/base
    restart: unless-stopped
    command: redis-server --protected-mode no
    ports: ["${PORT}:6379"]
    healthcheck: {test: "redis-cli -r 4 -i 1 ping", interval: 100ms}
