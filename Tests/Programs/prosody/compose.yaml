services:
  app:
    image: programs/others
    restart: unless-stopped
    command: tini -- setpriv --reuid prosody --regid prosody --clear-groups prosody -F
    ports: ["${PORT}:5222"]
    volumes: ["./prosody.cfg.lua:/etc/prosody/prosody.cfg.lua:ro", "data:/var/lib/prosody"]
volumes: {data: {}}
