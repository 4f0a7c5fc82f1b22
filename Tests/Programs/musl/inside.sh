# shellcheck shell=sh disable=SC2016,SC2034
grep -q 'musl/libc.so' "/proc/$(pgrep -x server)/maps" || fail 'it does not use musl'
before=$(cat /data/ticks || true)
soon '[ "$(cat /data/ticks)" != "$before" ]' 'its timer has stopped'
