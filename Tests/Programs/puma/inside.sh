# shellcheck shell=sh
soon 'pumactl --control-url unix:///tmp/control --control-token test stats | grep -q "booted_workers.:2"' 'the first process does not have two workers'
soon 'curl -sf localhost:3000/other' 'it takes no new connection'
