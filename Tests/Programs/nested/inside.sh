# shellcheck shell=sh
mountpoint -q /data/appendonlydir || fail 'the inner volume is not mounted'
grows /data/lines /data/appendonlydir/lines
name=k$(date +%s%N)
redis-cli set "$name" 1 >/dev/null
soon "grep -q $name /data/appendonlydir/*.aof" 'Redis does not write to the inner volume'
