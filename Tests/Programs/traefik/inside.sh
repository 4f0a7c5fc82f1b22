# shellcheck shell=sh
name=r$(date +%s%N)
sed "s/first/$name/g" /rules/first.yml >"/rules/$name.yml"
soon "curl -sf localhost:8004/$name" 'a new file is not noticed'
