services:
  app:
    image: programs/base
    restart: unless-stopped
    command: influxd
    environment: {INFLUXDB_REPORTING_DISABLED: "true", INFLUXDB_REPORTING_ENABLED: "false", INFLUXDB_HTTP_LOG_ENABLED: "false"}
    ports: ["${PORT}:8086"]
    volumes: ["data:/var/lib/influxdb"]
volumes: {data: {}}
