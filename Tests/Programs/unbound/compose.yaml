services:
  app:
    image: programs/base
    restart: unless-stopped
    command: unbound -d -c /etc/unbound/unbound.conf
    ports: ["${PORT}:53/udp"]
    volumes: ["./unbound.conf:/etc/unbound/unbound.conf:ro"]
