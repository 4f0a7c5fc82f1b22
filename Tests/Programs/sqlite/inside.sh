# shellcheck shell=sh
# A second process reads, as a backup does. Only the server's locks keep it from making the index of the log anew.
for _ in $(seq 50); do sqlite3 -cmd '.timeout 5000' /data/db 'select max(n) from counts' >/dev/null; done
sqlite3 -cmd '.timeout 5000' /data/db 'pragma integrity_check' | grep -qx ok || fail 'the database is damaged'
