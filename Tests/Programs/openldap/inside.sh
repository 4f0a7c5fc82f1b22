# shellcheck shell=sh
# A second process shares the locks of the database with the server.
slapcat -f /slapd.conf | grep -q '^description: [1-9]' || fail 'slapcat does not find the number'
