services:
  app:
    build: .
    restart: unless-stopped
    ports: ["${PORT}:22"]
