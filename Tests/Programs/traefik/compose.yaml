services:
  app:
    build: .
    restart: unless-stopped
    command: [--global.checknewversion=false, --global.sendanonymoususage=false, --entrypoints.web.address=:8004, --ping.entrypoint=web,
              "--providers.file.directory=/rules", --providers.file.watch=true]
    ports: ["${PORT}:8004"]
    volumes: ["./rules:/rules:ro"]
