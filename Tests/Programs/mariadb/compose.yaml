services:
  app:
    build: .
    restart: unless-stopped
    ports: ["${PORT}:3306"]
    volumes: ["data:/var/lib/mysql"]
    healthcheck: {test: "mariadb-admin ping", interval: 10s, start_period: 2m}
volumes: {data: {}}
