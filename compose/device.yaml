# The five services of one device. It needs Docker 26 or newer, Compose 2.24 or newer, CRIU 4.2 or newer, and the container
# runtime `poise`. Install the runtime before the first start, and again after each update. Docker needs no restart for it:
#
#   docker run --rm --privileged --pid host --userns host -v /:/host poise/migrator:dev runtime install
#
# Write the settings into a file `.env` beside this one. Every command of Compose needs them:
#
#   POISE_NAME=attic                          this device's own name
#   POISE_PEERS=192.168.7.11,192.168.7.12     the addresses of other devices
#   POISE_EXPECT=3                            how many devices found the site
#   POISE_OPERATOR=<public key>               the same on all devices
#
# Then start the services: docker compose -f device.yaml up -d
#
# POISE_OPERATOR is the operator's public key. Only this key can submit apps and invite devices. Create it once for a site:
#
#   sudo install -d -o 7700 -m 700 /etc/poise/operator
#   docker run --rm --userns host -v /etc/poise/operator:/etc/poise/operator poise/planner:dev operator create
#
# Only the device on which you run the operator's commands needs the private key. No running service has it:
# only the command `poise` reads it. `sh poise-VERSION-CPU.run --client` installs nothing but that command. With POISE_RUN
# it uses the services of this device:
#
#   sudo POISE_RUN=/run/poise ~/.local/bin/poise up apps.yaml
#
# More settings for `.env`:
#   POISE_INVITATION=poise-invitation-...     joins an existing site, instead of POISE_EXPECT (poise invite --token)
#   POISE_LABELS=floor=1,camera=              labels of this device, for placement constraints of apps
#   POISE_PATHS=/dev/i2c-1,/srv/media         device nodes and folders of this device that apps may use (none by default)
#   POISE_DATA=/srv/apps                      what apps keep below these folders moves with them, as their volumes do
#   POISE_HOST_NETWORK=yes                    apps may use this device's own network (network_mode: host, or macvlan)
#   POISE_ACCEPT_MOVES=no                     running apps can't move here, as nothing can verify what is in their memory
#   POISE_MAINTENANCE=yes                     the site installs the updates of this device's system, and restarts it when it must.
#                                             With no, `poise reboot` and `poise upgrade` may not touch it either
#   POISE_NETWORK=10.99.0.0/16                the range from which each app gets its own address, the same on all founding
#                                             devices. It can't be changed later, and must not be part of your network
#   POISE_ISOLATION=off                       in a new site each app reaches all others. The same on all founding devices
#   POISE_ENCRYPTION=off                      a new site doesn't encrypt the traffic of apps. The same on all founding devices
#   POISE_WEB_PORT=0                          no page that shows the site. Otherwise it has TCP port 7703
#   POISE_MQTT=mqtt://user:password@localhost  the MQTT broker that Home Assistant uses. It can be an app of the site
#   POISE_CHECK_INTERVAL=5m                   on a very slow device: how often Docker checks the health of the services (1m)
#   POISE_ELECTION=raft                       the election engine, the same on all devices; for etcd see etcd.yaml
#   POISE_PROTECT=off                         `poise up` gives this value to apps without the label poise.protect
#   POISE_ACME=https://ca.lan/directory       `poise up` lets the proxy get certificates for public names there (Let's Encrypt)
#   POISE_ACME_ROOT=/etc/poise/ca.crt         the file with the certificate of that server's authority, if it is no public one
#   POISE_WEB_CLIENTS=198.51.100.0/24         further networks, with commas, to which the proxy serves private names
#   POISE_DOCKER_ROOT=/mnt/docker             Docker's data folder, if it isn't /var/lib/docker
#   POISE_IMAGE_PREFIX=registry.home/poise    the beginning of the names of the services' images (poise)
#   POISE_SETTINGS=/etc/poise/settings.env    the file with all other settings
#
# You can put all other settings of the services into /etc/poise/settings.env, one in each line, for example
# POISE_REPORT_INTERVAL_MS=2000. To list the settings of a service: docker exec poise-gossip gossip run --help
#
# To update, change a tag in `.env` and run `up -d` again:
#   POISE_TAG=2.0                             the version of all services. The installer sets it
#   POISE_PLANNER_TAG=2.0                     the version of planner alone. The other services have such a tag, too
name: poise

x-service: &service
  # Not unless-stopped: after a crash, Docker treats containers that still run as stopped by the user.
  restart: always
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # The device's own user IDs, also if Docker gives other containers user namespaces (userns-remap).
  userns_mode: host
  tmpfs: ["/tmp:size=16m,mode=1777"]
  env_file: [{path: "${POISE_SETTINGS:-/etc/poise/settings.env}", required: false}]
  # Small log files, because the disk may be an SD card.
  logging: {driver: local, options: {max-size: 2m, max-file: "3"}}

x-environment: &environment
  POISE_NAME: ${POISE_NAME:?set the name of this device, for example POISE_NAME=attic}
  POISE_SITE: ${POISE_SITE:-poise}
  POISE_LOG_LEVEL: ${POISE_LOG_LEVEL:-info}
  POISE_RUN: /run/poise

# With the short start interval Compose notices quickly that a service is healthy. Later, one check a minute is enough:
# a check costs more than an idle service, and a service that fails ends its process. A slow check gets its time, or a busy device would only begin the next.
x-health: &health
  interval: ${POISE_CHECK_INTERVAL:-1m}
  timeout: 30s
  retries: 3
  start_period: 60s
  start_interval: 2s

# A service may start again while Docker shuts down. Docker must not make a folder in the place of its socket then: it would not start any more.
x-docker-socket: &docker-socket
  type: bind
  source: /var/run/docker.sock
  target: /var/run/docker.sock
  bind: {create_host_path: false}

services:
  monitor:
    <<: *service
    image: ${POISE_IMAGE_PREFIX:-poise}/monitor:${POISE_MONITOR_TAG:-${POISE_TAG:-dev}}
    container_name: poise-monitor
    # monitor reads how much data apps send and receive. It opens no connections.
    network_mode: host
    # A small process keeps the access to Docker's socket, which allows everything on a device. The service itself runs as another user, and
    # only its requests that read containers are passed on.
    cap_add:
      - SETUID  # change the user
      - SETGID  # change the group
    environment:
      <<: *environment
      POISE_USER: "7700"
      POISE_LABELS: ${POISE_LABELS:-}
      POISE_DATA: ${POISE_DATA:-}
      POISE_PATHS: ${POISE_PATHS:-}
      POISE_HOST_NETWORK: ${POISE_HOST_NETWORK:-}
      POISE_ACCEPT_MOVES: ${POISE_ACCEPT_MOVES:-}
    volumes:
      - monitor-socket:/run/poise/monitor
      - {<<: *docker-socket, read_only: true}
      # Which file systems hold the device's data, and which folders are on a NAS.
      - /proc/1/mountinfo:/host/mountinfo:ro
      # The memory of the device, also if that is itself a container.
      - /proc/meminfo:/host/meminfo:ro
      # How much of each app is in swap, and how long tasks wait for a CPU.
      - /sys/fs/cgroup:/host/cgroup:ro
      # Which hardware is plugged in. monitor reads only the names.
      - /dev:/host/dev:ro
    healthcheck: {<<: *health, test: [CMD, monitor, health]}

  gossip:
    <<: *service
    image: ${POISE_IMAGE_PREFIX:-poise}/gossip:${POISE_GOSSIP_TAG:-${POISE_TAG:-dev}}
    container_name: poise-gossip
    # Peers must see the device's own address. With a published port they would see the address of Docker's bridge.
    # gossip listens on TCP 7700.
    network_mode: host
    environment:
      <<: *environment
      POISE_PEERS: ${POISE_PEERS:-}
      POISE_EXPECT: ${POISE_EXPECT:-1}
      POISE_OPERATOR: ${POISE_OPERATOR:-}
    volumes:
      - gossip-socket:/run/poise/gossip
      - monitor-socket:/run/poise/monitor:ro
      - gossip:/var/lib/poise
    healthcheck: {<<: *health, test: [CMD, gossip, health]}

  consensus:
    <<: *service
    image: ${POISE_IMAGE_PREFIX:-poise}/consensus:${POISE_CONSENSUS_TAG:-${POISE_TAG:-dev}}
    container_name: poise-consensus
    network_mode: none
    environment:
      <<: *environment
      POISE_ELECTION: ${POISE_ELECTION:-raft}
    volumes:
      - consensus-socket:/run/poise/consensus
      - gossip-socket:/run/poise/gossip:ro
      - consensus:/var/lib/poise
    healthcheck: {<<: *health, test: [CMD, consensus, health]}

  planner:
    <<: *service
    image: ${POISE_IMAGE_PREFIX:-poise}/planner:${POISE_PLANNER_TAG:-${POISE_TAG:-dev}}
    container_name: poise-planner
    # planner serves the site's page on TCP 7703 and sends alerts.
    network_mode: host
    environment:
      <<: *environment
      POISE_EXPECT: ${POISE_EXPECT:-1}
      POISE_NETWORK: ${POISE_NETWORK:-}
      POISE_ISOLATION: ${POISE_ISOLATION:-}
      POISE_ENCRYPTION: ${POISE_ENCRYPTION:-}
      POISE_OPERATOR: ${POISE_OPERATOR:?set the operator's public key; the first lines of device.yaml show how to create it}
      POISE_INVITATION: ${POISE_INVITATION:-}
      POISE_WEB_PORT: ${POISE_WEB_PORT:-7703}
      POISE_MQTT: ${POISE_MQTT:-}
    volumes:
      - planner-socket:/run/poise/planner
      - gossip-socket:/run/poise/gossip:ro
      - consensus-socket:/run/poise/consensus:ro
      # For the page: metrics, and what apps have written.
      - monitor-socket:/run/poise/monitor:ro
      - migrator-socket:/run/poise/migrator:ro
      - planner:/var/lib/poise
    healthcheck: {<<: *health, test: [CMD, planner, health]}

  migrator:
    <<: *service
    image: ${POISE_IMAGE_PREFIX:-poise}/migrator:${POISE_MIGRATOR_TAG:-${POISE_TAG:-dev}}
    container_name: poise-migrator
    # For the same reason as gossip. migrator listens on TCP 7701.
    network_mode: host
    environment:
      <<: *environment
      POISE_DOCKER_ROOT: ${POISE_DOCKER_ROOT:-/var/lib/docker}
      POISE_DATA: ${POISE_DATA:-}
      POISE_PATHS: ${POISE_PATHS:-}
      POISE_HOST_NETWORK: ${POISE_HOST_NETWORK:-}
      POISE_ACCEPT_MOVES: ${POISE_ACCEPT_MOVES:-}
      POISE_WEB_PORT: ${POISE_WEB_PORT:-7703}
      POISE_MAINTENANCE: ${POISE_MAINTENANCE:-}
    # migrator copies files with all their owners, modes and attributes:
    cap_add:
      - DAC_OVERRIDE  # read and write files of other users
      - CHOWN         # set the owner of files
      - FOWNER        # set modes, times and attributes of other users' files
      - FSETID        # keep the set-group-ID bit
      - MKNOD         # device nodes, and whiteouts: an overlay's marks for deleted files of the image
      - SETFCAP       # file capabilities (security.capability)
      - NET_ADMIN     # the site network: routes, published ports and the firewall
      - NET_RAW       # the site's address: asking who has it, and announcing it
      - SYS_ADMIN     # trusted.overlay.*: an overlay's marks for directories that replace those of the image. Also fanotify and
                      # trace events, which tell what has changed
      - IPC_LOCK      # the buffers of those events
      - SYSLOG        # the kernel's log, which names the apps that it has killed for memory
    volumes:
      - migrator-socket:/run/poise/migrator
      - gossip-socket:/run/poise/gossip:ro
      - planner-socket:/run/poise/planner:ro
      - migrator:/var/lib/poise
      # Settings of the network that Docker protects in /proc: ip_forward and route_localnet.
      - /proc/sys/net/ipv4:/host/ipv4
      # How much memory is left for checkpoints, also if the device is itself a container.
      - /proc/meminfo:/host/meminfo:ro
      # To notice an update of CRIU.
      - /usr:/host/usr:ro
      # The device's name servers as they are now. /etc/resolv.conf gets replaced, and is often a link into /run. An empty folder hides the
      # operator's key.
      - /etc:/host/etc:ro
      - /etc/poise/empty:/host/etc/poise:ro
      - /run:/host/run:ro
      - *docker-socket
      # Folders of apps. migrator writes only below POISE_DATA and to a folder for backups, and sees whether the others are there. With
      # rslave it also sees a disk that is mounted later.
      - {type: bind, source: /, target: /host/root, bind: {propagation: rslave}}
      - /etc/poise/empty:/host/root/etc/poise:ro
      # Requests to the runtime, and checkpoints in memory. Docker creates this directory if it is missing.
      - /run/poise-runtime:/run/poise-runtime
      # Writable layers, volumes and large checkpoints. With rslave, unmounts on the device also happen here. Otherwise migrator
      # would keep the file systems of removed containers busy.
      - type: bind
        source: ${POISE_DOCKER_ROOT:-/var/lib/docker}
        target: ${POISE_DOCKER_ROOT:-/var/lib/docker}
        bind: {propagation: rslave, create_host_path: false}
      # Writable layers, if Docker has the containerd image store.
      - type: bind
        source: /var/lib/containerd
        target: /var/lib/containerd
        bind: {propagation: rslave, create_host_path: true}
    healthcheck: {<<: *health, test: [CMD, migrator, health]}

volumes:
  # The Unix socket of each service, with mode 0660 and group 7700, in memory. Only the service itself can write into its volume. So no
  # service can take the place of another one.
  monitor-socket: &socket
    driver: local
    driver_opts: {type: tmpfs, device: tmpfs, o: "size=1m,mode=2770,uid=7700,gid=7700"}
  gossip-socket: *socket
  consensus-socket: *socket
  planner-socket: *socket
  migrator-socket: *socket
  gossip: # the device's key and the ledger of signed votes
  consensus: # term and vote
  planner: # the chain
  migrator: # the journal of moves
