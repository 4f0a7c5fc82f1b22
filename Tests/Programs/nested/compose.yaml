# One volume is mounted inside another, and Redis has a file open in the inner one.
services:
  app:
    image: programs/base
    restart: unless-stopped
    command: redis-server --protected-mode no --dir /data/inner --appendonly yes
    ports: ["${PORT}:6379"]
    volumes: ["outer:/data", "inner:/data/inner"]
volumes: {outer: {}, inner: {}}
