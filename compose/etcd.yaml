# Lets consensus elect the leader through your own etcd (docs/internals/elections/etcd.md). Use it together with device.yaml, on
# every device:
#
#   docker compose -f device.yaml -f etcd.yaml up -d
#
# Write its settings into `.env`, too:
#
#   POISE_ETCD_ENDPOINTS=https://10.0.0.1:2379,https://10.0.0.2:2379
#   POISE_ETCD_CA=/etc/poise/etcd/ca.pem
#   POISE_ETCD_FILES=/etc/poise/etcd   the folder with the certificate, key and password files for etcd
#
# The container sees that folder as /etc/poise/etcd. User or group 7700 must be able to read the files:
#
#   chgrp 7700 /etc/poise/etcd/*; chmod 640 /etc/poise/etcd/*
services:
  consensus:
    # In device.yaml consensus has no network.
    network_mode: host
    environment:
      POISE_ELECTION: etcd
      POISE_ETCD_ENDPOINTS: ${POISE_ETCD_ENDPOINTS:-http://127.0.0.1:2379}
      POISE_ETCD_CA: ${POISE_ETCD_CA:-}
      POISE_ETCD_CERT: ${POISE_ETCD_CERT:-}
      POISE_ETCD_KEY: ${POISE_ETCD_KEY:-}
      POISE_ETCD_USER: ${POISE_ETCD_USER:-}
      POISE_ETCD_PASSWORD_FILE: ${POISE_ETCD_PASSWORD_FILE:-}
    volumes:
      - ${POISE_ETCD_FILES:-/etc/poise/etcd}:/etc/poise/etcd:ro
