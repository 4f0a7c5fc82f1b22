services:
  app:
    image: programs/base
    restart: unless-stopped
    command: sh /start
    environment: {HOME: /var/syncthing, STNOUPGRADE: "1", STGUIADDRESS: "0.0.0.0:8384", STGUIAPIKEY: test}
    ports: ["${PORT}:8384"]
    volumes: ["./start:/start:ro", "data:/var/syncthing"]
    healthcheck: {test: "curl -sf localhost:8384/rest/noauth/health", interval: 1m, start_period: 30s, start_interval: 1s}
volumes: {data: {}}
