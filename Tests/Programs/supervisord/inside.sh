# shellcheck shell=sh disable=SC2016
soon 'supervisorctl status' "supervisorctl: $(supervisorctl status 2>&1 | head -n 1)"
supervisorctl restart cron >/dev/null
