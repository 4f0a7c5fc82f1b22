services:
  app:
    build: .
    restart: unless-stopped
    ports: ["${PORT}:80"]
    volumes: ["data:/data", "config:/config", "site:/srv"]
volumes: {data: {}, config: {}, site: {}}
