# shellcheck shell=sh
name=f$(date +%s%N)
date >"$HOME/Sync/$name"
soon "curl -sf -H X-API-Key:test 'localhost:8384/rest/db/file?folder=default&file=$name'" 'a new file is not noticed'
