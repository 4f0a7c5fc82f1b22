services:
  app:
    image: programs/base
    restart: unless-stopped
    command: dumb-init -- node /server.js
    ports: ["${PORT}:3001"]
    volumes: ["./server.js:/server.js:ro"]
