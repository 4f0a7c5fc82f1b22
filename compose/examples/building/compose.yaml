# The temperatures of a building, from its sensors to a chart on port 8080. docs/building.md explains it.
name: building

x-program: &program
  restart: unless-stopped
  init: true
  build: {context: ., target: programs}

services:
  reader:
    <<: *program
    command: [python3, reader.py]
    environment:
      READING_SECONDS: ${READING_SECONDS:-10}
    deploy:
      mode: global
      placement:
        constraints: [node.labels.sensor==temperature]

  mqtt:
    image: eclipse-mosquitto:2
    restart: unless-stopped
    volumes: ["./mosquitto.conf:/mosquitto/config/mosquitto.conf:ro"]
    # In place of the image's volumes. The broker keeps nothing that is worth a standby.
    tmpfs: [/mosquitto/data, /mosquitto/log]

  recorder:
    <<: *program
    command: [python3, recorder.py]

  db:
    image: influxdb:1.8
    restart: unless-stopped
    environment:
      INFLUXDB_REPORTING_DISABLED: "true"
      # These three spare the SD card.
      INFLUXDB_MONITOR_STORE_ENABLED: "false"
      INFLUXDB_HTTP_LOG_ENABLED: "false"
      INFLUXDB_DATA_QUERY_LOG_ENABLED: "false"
    # InfluxDB syncs each write before it confirms it, so a failover loses none.
    volumes: ["db:/var/lib/influxdb"]

  analysis:
    <<: *program
    command: [python3, analysis.py]
    environment:
      REST_SECONDS: ${ANALYSIS_REST_SECONDS:-480}
      WORK_SECONDS: ${ANALYSIS_WORK_SECONDS:-120}
    cpus: ${ANALYSIS_CPUS:-1}

  chart:
    build: {context: ., target: chart}
    restart: unless-stopped
    depends_on:
      db: {condition: service_started, restart: true}    # nginx looks the name up once, at its start
    ports: ["8080:80"]

volumes:
  db:
