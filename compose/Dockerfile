# The images of the five services: one build target for each service. Nothing is compiled here. compose/release/archive.py
# reads this file, with a context that has lib/ (libShared.so and the Swift runtime), bin/ (executables) and proxy/.
# All libraries are in one common layer, so the five services share their code in memory.
ARG BASE=debian:trixie-slim

FROM ${BASE} AS packages
# Installs only what is missing. archive.py skips this stage, because it gets a file system that has everything.
# migrator needs ip, nft, iptables, conntrack and wg for the site network, zstd to compress what it sends, and tini for apps with `init: true`. planner
# draws the link to its page with qrencode. Backups need restic and ssh, and schedules the time zones.
RUN set -e; \
    for library in libcurl.so.4 libsodium.so.23 libsqlite3.so.0 libyaml-0.so.2 libmosquitto.so.1 libstdc++.so.6; do \
        ldconfig -p | grep -qF "$library" || missing=yes; \
    done; \
    for program in ip nft iptables conntrack wg zstd tini-static qrencode find restic ssh; do command -v "$program" >/dev/null || missing=yes; done; \
    [ -s /etc/ssl/certs/ca-certificates.crt ] || missing=yes; \
    if [ -n "$missing" ]; then \
        apt-get update; \
        apt-get install -y --no-install-recommends libcurl4t64 libsodium23 libsqlite3-0 libyaml-0-2 libmosquitto1 libstdc++6 ca-certificates \
            iproute2 nftables iptables conntrack wireguard-tools zstd tini qrencode findutils restic openssh-client tzdata; \
        rm -rf /var/lib/apt/lists/*; \
    fi

FROM packages AS common
# With Docker's setting userns-remap these folders belong to other users. So every user may enter /run/poise, where the sockets are mounted, and
# write to /var/lib/poise. Only root can enter the services' volumes on the device.
RUN set -e; \
    echo 'poise:x:7700:root' >>/etc/group; \
    echo 'poise:x:7700:7700:Poise:/var/lib/poise:/usr/sbin/nologin' >>/etc/passwd; \
    install -d -o 7700 -g 7700 -m 2775 /run/poise; \
    install -d -o 7700 -g 7700 -m 0777 /var/lib/poise
# On a kernel without WireGuard, migrator's wg talks to the device's wireguard-go.
RUN ln -s /host/run/wireguard /run/wireguard
COPY lib/ /usr/local/lib/poise/
ENV LD_LIBRARY_PATH=/usr/local/lib/poise
# With a heap for each thread, the memory that one thread frees would be of no use to the others.
ENV MALLOC_ARENA_MAX=1
# After its start a service then needs no symbol tables. They are not locked in memory, so gossip might wait for them.
ENV LD_BIND_NOW=1

# The label poise.service marks the containers of Poise itself: they are measured separately and never moved.
#
# monitor starts as root because Docker's socket belongs to root. With POISE_USER the service then runs as another user.
# root is also in the group poise, so that it can use the directory of the services' sockets.
FROM common AS monitor
LABEL poise.service=monitor
COPY bin/monitor /usr/local/bin/
USER root
ENTRYPOINT ["/usr/local/bin/monitor"]
CMD ["run"]

FROM common AS gossip
LABEL poise.service=gossip
COPY bin/gossip /usr/local/bin/
USER 7700:7700
ENTRYPOINT ["/usr/local/bin/gossip"]
CMD ["run"]

FROM common AS consensus
LABEL poise.service=consensus
COPY bin/consensus /usr/local/bin/
USER 7700:7700
ENTRYPOINT ["/usr/local/bin/consensus"]
CMD ["run"]

FROM common AS planner
LABEL poise.service=planner
COPY bin/planner /usr/local/bin/
USER 7700:7700
ENTRYPOINT ["/usr/local/bin/planner"]
CMD ["run"]

# The site's proxy for HTTPS is an app, not a service. The context brings Debian's Caddy and lego.
FROM common AS proxy
LABEL poise.image=proxy
COPY proxy/ /usr/local/bin/
ENTRYPOINT ["caddy"]

# migrator runs as root because it copies files of all owners.
FROM common AS migrator
LABEL poise.service=migrator
COPY bin/migrator /usr/local/bin/
# `migrator runtime install` copies it to the device.
COPY bin/poise-runtime /usr/local/bin/
USER root
ENTRYPOINT ["/usr/local/bin/migrator"]
CMD ["run"]
