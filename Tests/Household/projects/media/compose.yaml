services:
  films:
    image: household:1
    command: python3 /server.py files
    init: true
    restart: unless-stopped
    environment: {VERSION: "${FILMS}"}
    ports: ["8003:80"]
    volumes: ["./server.py:/server.py:ro", "/srv/apps/films:/files"]
  # Each run stores an empty file, and then prints the names of all.
  report:
    image: household:1
    command: sh -ec 'cd /reports; new=$$(date +%s%N); touch $$new; sync $$new .; echo runs *'
    labels: {poise.schedule: "*/5 * * * *"}
    volumes: ["reports:/reports"]
volumes: {reports: {}}
