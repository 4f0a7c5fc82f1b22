services:
  app:
    build: .
    restart: unless-stopped
    init: true
    ports: ["${PORT}:8000"]
    volumes: ["data:/data"]
volumes: {data: {}}
