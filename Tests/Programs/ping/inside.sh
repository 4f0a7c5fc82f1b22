# shellcheck shell=sh disable=SC2016,SC2034
before=$(curl -s localhost:3001/pings)
soon '[ "$(curl -s localhost:3001/pings)" != "$before" ]' 'it does not ping'
curl -s localhost:3001/pings | grep -q ' 0$' || fail 'a ping has failed'
