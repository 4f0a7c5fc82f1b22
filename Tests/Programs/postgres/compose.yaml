services:
  app:
    build: .
    restart: unless-stopped
    shm_size: 128mb
    ports: ["${PORT}:5432"]
    volumes: ["data:/var/lib/postgresql/data"]
    healthcheck: {test: "pg_isready -U postgres", interval: 10s}
volumes: {data: {}}
