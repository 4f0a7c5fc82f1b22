services:
  app:
    build: .
    restart: unless-stopped
    ports: ["${PORT}:5672"]
    hostname: rabbit
    volumes: ["data:/var/lib/rabbitmq"]
volumes: {data: {}}
