# shellcheck shell=sh
# The first process opens its logs again, as in a reload.
nginx -s reopen 2>/dev/null
soon 'curl -sf localhost:8001' 'no answer after the logs were opened again'
