services:
  app:
    build: .
    init: true
    restart: unless-stopped
    ports: ["${PORT}:8000"]
