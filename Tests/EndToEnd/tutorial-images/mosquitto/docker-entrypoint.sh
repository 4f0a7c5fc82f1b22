#!/bin/sh
# Mosquitto starts as root, and changes to its user by itself.
[ "$(id -u)" != 0 ] || chown -R mosquitto:mosquitto /mosquitto/data
exec "$@"
