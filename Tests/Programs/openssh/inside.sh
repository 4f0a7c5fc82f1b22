# shellcheck shell=sh
sv status /srv/services/sshd | grep -q '^run:' || fail 'runit does not answer'
ssh -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -o BatchMode=yes ada@localhost true 2>/dev/null || fail 'a new login fails'
# runit compares all its services with their folders when it finds a new one.
new=/srv/services/new-$(date +%s%N)
mkdir /srv/new && touch /srv/new/down && mv /srv/new "$new"
soon "sv status $new" 'runit finds no new service'
[ -e /var/tmp/sshd ] || cp /srv/services/sshd/supervise/pid /var/tmp/sshd
cmp -s /srv/services/sshd/supervise/pid /var/tmp/sshd || fail 'runit has started sshd anew'
