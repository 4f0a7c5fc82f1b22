# shellcheck shell=sh
mariadb -Ne 'flush tables test.counts; check table test.counts extended' | grep -q 'OK$' || fail 'the table is damaged'
