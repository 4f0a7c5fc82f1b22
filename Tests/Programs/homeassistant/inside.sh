# shellcheck shell=sh disable=SC2016,SC2034
sql() { sqlite3 -readonly /config/home-assistant_v2.db "$1"; }
before=$(sql 'select count(*) from states' || true)
soon '[ "$(sql "select count(*) from states")" -gt "${before:-0}" ]' 'nothing is recorded'
sql 'pragma integrity_check' | grep -qx ok || fail 'the database is damaged'
