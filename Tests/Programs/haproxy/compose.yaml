services:
  app:
    image: programs/others
    restart: unless-stopped
    command: haproxy -W -db -f /haproxy.cfg
    ports: ["${PORT}:8080"]
    volumes: ["./haproxy.cfg:/haproxy.cfg:ro"]
