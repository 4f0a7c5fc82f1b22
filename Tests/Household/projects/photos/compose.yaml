services:
  web:
    image: household:1
    command: python3 /server.py files postgresql
    init: true
    restart: unless-stopped
    environment: {VERSION: "${WEB}"}
    depends_on: [db]
    ports: ["8001:80"]
    volumes: ["./server.py:/server.py:ro", "./config:/config", "uploads:/files"]
  db:
    image: household:1
    command:
      - sh
      - -ec
      - |
        install -d -o postgres /run/postgresql
        if [ ! -e /pg/PG_VERSION ]; then
            chown postgres /pg
            gosu postgres initdb --data-checksums --wal-segsize 1 --no-sync
            echo host all all all trust >>/pg/pg_hba.conf
            echo 'create table records (number int primary key, content bytea)' | gosu postgres postgres --single
            sync -f /pg
        fi
        exec gosu postgres postgres -h '*' -c cluster_name=${DB} -c jit=off -c shared_buffers=16MB
    stop_signal: SIGINT
    restart: unless-stopped
    environment: {PGDATA: /pg, PATH: "/usr/sbin:/usr/bin:/usr/lib/postgresql/17/bin"}
    healthcheck: {test: pg_isready -U postgres, interval: 20s, timeout: 60s, start_period: 5m, start_interval: 1s}
    volumes: ["pg:/pg"]
volumes: {uploads: {}, pg: {}}
