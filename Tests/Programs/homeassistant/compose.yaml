services:
  app:
    build: .
    restart: unless-stopped
    ports: ["${PORT}:8123"]
    volumes: ["./config:/config", "/etc/localtime:/etc/localtime:ro"]
