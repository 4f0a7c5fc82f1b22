# shellcheck shell=sh
grows /data/lines /config/lines /srv/lines
[ "$(curl -s localhost/lines)" = "$(cat /srv/lines)" ] || fail 'it does not serve the new content'
