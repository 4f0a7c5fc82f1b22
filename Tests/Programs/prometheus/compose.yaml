services:
  app:
    build: .
    restart: unless-stopped
    ports: ["${PORT}:9090"]
    volumes: ["./prometheus.yml:/etc/prometheus/prometheus.yml:ro", "data:/prometheus"]
volumes: {data: {}}
