# shellcheck shell=sh disable=SC2016,SC2034
# Mosquitto saves its messages in one volume when it gets this signal, and logs that in the other.
saves() { grep -c 'Saving in-memory database' /mosquitto/log/mosquitto.log || true; }
before=$(saves)
rm -f /mosquitto/data/mosquitto.db
kill -USR1 1
soon '[ -s /mosquitto/data/mosquitto.db ] && [ "$(saves)" -gt "$before" ]' 'it does not write to both volumes'
