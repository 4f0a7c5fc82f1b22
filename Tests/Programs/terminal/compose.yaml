# Many Compose files have these two lines, such as those of game servers.
services:
  app:
    image: programs/base
    tty: true
    stdin_open: true
    command: redis-server --protected-mode no --loglevel verbose
    ports: ["${PORT}:6379"]
