services:
  app:
    build: .
    restart: unless-stopped
    environment: {WATCHED: "${WATCHED:-/data}"}
    ports: ["${PORT}:1880"]
    volumes: ["data:/data"]
volumes: {data: {}}
