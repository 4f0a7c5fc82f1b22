#!/bin/bash
# Starts as root, gives the data to its user, and creates the database at the first start.
set -e
[ "$1" = postgres ] || exec "$@"
if [ "$UID" = 0 ]; then
    chown -R postgres "$PGDATA" /run/postgresql
    chmod 700 "$PGDATA"
    exec gosu postgres "$0" "$@"
fi
if [ ! -s "$PGDATA/PG_VERSION" ]; then
    # Local clients need no password, so a health check under an unknown user gets as far as the error about its role.
    initdb --auth trust --pwfile <(echo "$POSTGRES_PASSWORD")
    echo "host all all all scram-sha-256" >>"$PGDATA/pg_hba.conf"
    echo "listen_addresses = '*'" >>"$PGDATA/postgresql.conf"
fi
exec "$@"
