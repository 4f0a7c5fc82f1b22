# shellcheck shell=sh
soon 'curl -sg "localhost:9090/api/v1/query?query=min_over_time(up[2s])" | grep -q \"1\"' 'it does not scrape'
