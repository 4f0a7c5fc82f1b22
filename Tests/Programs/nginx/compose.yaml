services:
  app:
    build: .
    restart: unless-stopped
    ports: ["${PORT}:8001"]
    volumes: ["./site.conf:/etc/nginx/conf.d/site.conf:ro"]
