services:
  app:
    build: .
    restart: unless-stopped
    ports: ["${PORT}:445"]
    volumes: ["share:/share"]
volumes: {share: {}}
