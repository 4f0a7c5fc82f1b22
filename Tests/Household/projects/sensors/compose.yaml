services:
  recorder:
    image: household:1
    command: python3 /server.py sqlite
    # As with most programs, a clean end removes SQLite's journal.
    stop_signal: SIGINT
    restart: unless-stopped
    environment: {VERSION: "${RECORDER}"}
    ports: ["8002:80"]
    volumes: ["./server.py:/server.py:ro", "./data:/data"]
  broker:
    image: household:1
    command: sh -c 'chown mosquitto /data && exec mosquitto -c /mosquitto.conf'
    restart: unless-stopped
    ports: ["1883:1883"]
    volumes: ["./mosquitto.conf:/mosquitto.conf:ro", "messages:/data"]
  cache:
    image: household:1
    command: redis-server --protected-mode no --dir /data --save '' --appendonly yes --appendfsync always
    restart: unless-stopped
    ports: ["6379:6379"]
    volumes: ["keys:/data"]
volumes: {messages: {}, keys: {}}
