FROM programs/more
RUN useradd -m ada && passwd -d ada && mkdir -p /run/sshd /srv/services/sshd && \
    printf '#!/bin/sh\nexec /usr/sbin/sshd -D -e -o PermitEmptyPasswords=yes -o UsePAM=no\n' >/srv/services/sshd/run && \
    chmod +x /srv/services/sshd/run
STOPSIGNAL SIGHUP
CMD ["runsvdir", "-P", "/srv/services"]
