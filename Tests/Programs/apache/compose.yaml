services:
  app:
    build: .
    restart: unless-stopped
    ports: ["${PORT}:80"]
    volumes: ["html:/var/www/html"]
volumes: {html: {}}
