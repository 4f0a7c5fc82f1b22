# Docker Compose runs it, until the step `adopt` gives it to the site for a while.
services:
  app:
    image: household:1
    command: python3 /server.py sqlite
    stop_signal: SIGINT
    environment: {VERSION: "0"}
    ports: ["8004:80"]
    volumes: ["./server.py:/server.py:ro", "./data:/data"]
