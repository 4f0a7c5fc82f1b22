# shellcheck shell=sh disable=SC2016,SC2034
name=f$(date +%s%N) before=$(curl -s localhost:1880)
soon '[ "$(curl -s localhost:1880)" != "$before" ]' 'its timer stands still'
date >"$WATCHED/$name"
soon "curl -s localhost:1880 | grep $name" 'a new file is not noticed'
