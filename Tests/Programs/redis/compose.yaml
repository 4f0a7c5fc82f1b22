services:
  app:
    build: .
    restart: unless-stopped
    ports: ["${PORT}:6379"]
    healthcheck: {test: "redis-cli ping", interval: 10s}
