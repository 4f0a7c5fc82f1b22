# shellcheck shell=sh
sql() { psql -U postgres -qAtc "$1"; }
sql checkpoint
[ "$(sql 'select (select sum(abalance) from pgbench_accounts) = (select sum(bbalance) from pgbench_branches)')" = t ] || fail 'the sums differ'
pg_amcheck -U postgres --install-missing --heapallindexed -t 'pgbench_*' -t counts postgres
