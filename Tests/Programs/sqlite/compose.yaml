services:
  app:
    image: programs/base
    restart: unless-stopped
    init: true
    command: python3 /server.py
    ports: ["${PORT}:8007"]
    volumes: ["./server.py:/server.py:ro", "data:/data"]
volumes: {data: {}}
