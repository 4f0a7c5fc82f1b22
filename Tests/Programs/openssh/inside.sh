# shellcheck shell=sh
sv status /srv/services/sshd | grep -q '^run:' || fail 'runit does not answer'
ssh -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -o BatchMode=yes ada@localhost true 2>/dev/null || fail 'a new login fails'
