services:
  app:
    build: .
    restart: unless-stopped
    ports: ["${PORT}:1883"]
    volumes: ["./${CONFIGURATION:-mosquitto.conf}:/mosquitto/config/mosquitto.conf", "data:/mosquitto/data"]
volumes: {data: {}}
