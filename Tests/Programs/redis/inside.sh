# shellcheck shell=sh disable=SC2016
redis-cli set brief 1 px 200 >/dev/null
soon '[ "$(redis-cli exists brief)" = 0 ]' 'keys do not expire'
rm -f dump.rdb; redis-cli bgsave schedule >/dev/null
soon 'redis-check-rdb dump.rdb' 'no snapshot is written'
