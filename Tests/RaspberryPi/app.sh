# shellcheck shell=bash
# What the scripts in the emulated Raspberry Pi begin with: the runtime, the app's image, its options, and what migrator would do with it.
set -euo pipefail
cd /share

# The machine is gone after the test, so all that explains a failure goes to its output.
explain() { # command that failed
    local container
    set +e
    echo "failed: $1"
    grep -h Error /run/poise-runtime/*/*.log | head -n 20
    for container in $(docker ps --all --quiet); do
        docker inspect --format '{{json .State}}' "$container"
        docker logs --timestamps --tail 20 "$container"
    done
    dmesg | tail -n 20
}
trap 'command=$BASH_COMMAND status=$?; [ $status = 0 ] || explain "$command"; exit $status' EXIT

uname -rm
cp poise-runtime /usr/local/lib/poise/
for role in save restore; do mkdir -p "/usr/local/lib/poise/$role" && ln -s ../poise-runtime "/usr/local/lib/poise/$role/criu"; done
docker import app.tar app >/dev/null
options=(--runtime poise --network none --annotation org.poise.address=10.99.0.5 --annotation org.poise.gateway=10.99.0.1
    --annotation org.poise.capabilities=2818844155 --memory 200m --user 1000:1000 --security-opt no-new-privileges -v /share:/share:ro app python3 -u /share/count.py)

hold() { # container ID
    local files=/run/poise-runtime/$1/files
    # A restored container has its earlier checkpoint there.
    rm -rf "$files" && mkdir "$files"
    echo "$files" >"/run/poise-runtime/$1/hold"
    docker pause "$1" >/dev/null
    [ -e "$files/complete" ]
}

save() { # container ID
    hold "$1"
    docker kill "$1" >/dev/null
    docker wait "$1" >/dev/null
}

restore() { # container ID, folder of the checkpoint, option of the runtime
    local files=/run/poise-runtime/$1/files
    mkdir -p "${files%/*}"
    cp -r "$2" "$files"
    printf '%s\n' "$files" "${@:3}" >"${files%/*}/restore"
    docker start "$1" >/dev/null
}
