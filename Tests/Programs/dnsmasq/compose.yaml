services:
  app:
    image: programs/base
    restart: unless-stopped
    command: tini -- dnsmasq -k --log-facility=- --local=/test/ --address=/lamp.test/192.0.2.7
    ports: ["${PORT}:53/udp"]
