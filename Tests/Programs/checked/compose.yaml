# The smallest app with a usual health check.
services:
  app:
    image: programs/base
    restart: unless-stopped
    command: redis-server --protected-mode no --save ""
    ports: ["${PORT}:6379"]
    healthcheck: {test: "redis-cli ping", interval: 10s}
