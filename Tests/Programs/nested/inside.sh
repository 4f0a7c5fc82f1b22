# shellcheck shell=sh
mountpoint -q /data/inner || fail 'the inner volume is not mounted'
grows /data/lines /data/inner/lines
name=k$(date +%s%N)
redis-cli set "$name" 1 >/dev/null
soon "grep -q $name /data/inner/appendonlydir/*.aof" 'Redis does not write to the inner volume'
