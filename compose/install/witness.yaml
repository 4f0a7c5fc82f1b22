# A witness votes, so that a site of two devices can lose one. It runs no apps, and has no migrator. Its services are not root, and get
# neither Docker's socket nor a file of their host. It needs Docker with Compose, on any 64-bit Linux.
#
# The line of `poise invite --witness NAME` installs this file. To start it by hand, load the images, write these settings into a file
# `.env` beside it, and run: docker compose -f witness.yaml up -d
#
#   POISE_NAME, POISE_INVITATION, POISE_PEERS, POISE_SITE, POISE_OPERATOR, POISE_NETWORK and POISE_TAG, as device.yaml explains them
name: poise

x-service: &service
  restart: always
  read_only: true
  user: "7700:7700"
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  userns_mode: host
  network_mode: none
  tmpfs: ["/tmp:size=16m,mode=1777"]
  logging: {driver: local, options: {max-size: 2m, max-file: "3"}}
  environment:
    POISE_WITNESS: ${POISE_WITNESS:-yes}
    POISE_NAME: ${POISE_NAME:?set the name of this device}
    POISE_INVITATION: ${POISE_INVITATION:?a witness joins a cluster with an invitation}
    POISE_OPERATOR: ${POISE_OPERATOR:?set the operator's public key}
    POISE_PEERS: ${POISE_PEERS:-}
    POISE_SITE: ${POISE_SITE:-poise}
    POISE_NETWORK: ${POISE_NETWORK:-}
    POISE_ELECTION: ${POISE_ELECTION:-raft}
    POISE_LOG_LEVEL: ${POISE_LOG_LEVEL:-info}
    POISE_RUN: /run/poise

x-health: &health {interval: 1m, timeout: 30s, retries: 3, start_period: 60s, start_interval: 2s}

services:
  monitor:
    <<: *service
    image: poise/monitor:${POISE_TAG:-dev}
    container_name: poise-monitor
    volumes: ["monitor-socket:/run/poise/monitor"]
    healthcheck: {<<: *health, test: [CMD, monitor, health]}

  gossip:
    <<: *service
    image: poise/gossip:${POISE_TAG:-dev}
    container_name: poise-gossip
    # Peers must see the device's own address. It listens on TCP 7700.
    network_mode: host
    volumes: ["gossip-socket:/run/poise/gossip", "monitor-socket:/run/poise/monitor:ro", "gossip:/var/lib/poise"]
    healthcheck: {<<: *health, test: [CMD, gossip, health]}

  consensus:
    <<: *service
    image: poise/consensus:${POISE_TAG:-dev}
    container_name: poise-consensus
    volumes: ["consensus-socket:/run/poise/consensus", "gossip-socket:/run/poise/gossip:ro", "consensus:/var/lib/poise"]
    healthcheck: {<<: *health, test: [CMD, consensus, health]}

  planner:
    <<: *service
    image: poise/planner:${POISE_TAG:-dev}
    container_name: poise-planner
    volumes:
      - planner-socket:/run/poise/planner
      - gossip-socket:/run/poise/gossip:ro
      - consensus-socket:/run/poise/consensus:ro
      - monitor-socket:/run/poise/monitor:ro
      - planner:/var/lib/poise
    healthcheck: {<<: *health, test: [CMD, planner, health]}

volumes:
  monitor-socket: &socket
    driver: local
    driver_opts: {type: tmpfs, device: tmpfs, o: "size=1m,mode=2770,uid=7700,gid=7700"}
  gossip-socket: *socket
  consensus-socket: *socket
  planner-socket: *socket
  gossip:
  consensus:
  planner:
