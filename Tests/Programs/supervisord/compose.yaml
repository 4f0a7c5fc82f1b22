services:
  app:
    build: .
    restart: unless-stopped
    # Debian says "off", which also makes the buffer. PHP itself says "disable".
    environment: {JIT: "${JIT:-tracing}"}
    ports: ["${PORT}:8003"]
