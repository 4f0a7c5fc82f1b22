services:
  app:
    image: programs/others
    restart: unless-stopped
    command: named -g -u bind -c /named.conf
    ports: ["${PORT}:53/udp"]
    volumes: ["./named.conf:/named.conf:ro", "./test.zone:/test.zone:ro", "data:/var/lib/bind"]
volumes: {data: {}}
