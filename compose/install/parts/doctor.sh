# shellcheck shell=bash
# shellcheck disable=SC2015,SC2034,SC2153 # Other parts set and use some variables; `A && B || die` is meant so.
# poise doctor and poise status. This part finds what no container can see, and DoctorCommand.swift all else.

# What is wrong, and what to do, in turns.
FOUND=()
STOPPED=()

command_doctor() {
    case ${1:-}:$# in
    --report:[12])
        [[ ${2:-} != -?* ]] || die "use: poise doctor --report [FILE]"
        # shellcheck source=compose/install/parts/report.sh
        . "$HERE/parts/report.sh"
        write_report "${2:-}" ;;
    :0 | --json:1) examine doctor "$@" ;;
    *) die "use: poise doctor, poise doctor --json, or poise doctor --report [FILE]" ;;
    esac
}
command_status() { examine status "$@"; }

examine() { # command of planner, argument...
    local words=(--device "$(setting POISE_NAME)") word output status=0
    case ${*:2} in '' | --json) ;; *) die "$1 has only the option --json" ;; esac
    if ! timeout 20 docker version >/dev/null 2>&1; then
        FOUND+=("Docker doesn't answer" "start it: sudo systemctl start docker. If that fails: journalctl -u docker")
        examine_host /
        report "${2:-}"
    fi
    examine_services
    report_operations
    examine_host "$(docker info -f '{{.DockerRootDir}}' 2>/dev/null)"
    for word in "${FOUND[@]}"; do words+=(--found "$word"); done
    for word in "${STOPPED[@]}"; do words+=(--stopped "$word"); done
    [ "$1" != doctor ] || words+=(--preflight "$(service migrator preflight --json 2>/dev/null || true)")
    # Only with a report is the exit status that of the command.
    output=$(own_planner "$@" "${words[@]}" 2>/dev/null </dev/null) || status=$?
    if [ $status -le 1 ] && [ -n "$output" ]; then say "$output"; return $status; fi
    [[ " ${STOPPED[*]} " == *" planner "* ]] ||
        FOUND+=("planner can't examine this device and the cluster" "if an update of Poise was interrupted, start its installer again. Each service tells its own state: sudo docker exec poise-planner planner health")
    report "${2:-}"
}

examine_services() {
    local name
    for name in "${SERVICES[@]}"; do
        case $(docker inspect -f '{{.State.Status}}' "poise-$name" 2>/dev/null) in
        running) continue ;;
        paused) FOUND+=("the service $name is paused" "sudo docker unpause poise-$name") ;;
        # After its own crash, Docker may take a running container for ended. A witness has no migrator to end that.
        restarting)
            FOUND+=("the service $name ends again and again" "see why: sudo docker logs poise-$name. If that shows no \
error and this lasts for two minutes, restart the device") ;;
        *) FOUND+=("the service $name doesn't run" "start it: sudo docker compose -f $SETTINGS/device.yaml up -d. If it ends again: sudo docker logs poise-$name") ;;
        esac
        STOPPED+=("$name")
    done
}

examine_host() { # Docker's folder
    local free used
    read -r free used < <(df -Pm "${1:-/}" | awk 'NR == 2 { print $4, $5 + 0 }')
    [ "$free" -ge 1000 ] && [ "$used" -le 95 ] ||
        FOUND+=("the disk of Docker is $used % full, with $free MB free" "remove images that no container uses: sudo docker image prune --all (those of the cluster's apps come back by themselves). Don't prune volumes: poise volumes shows the unused ones. Large folders: sudo du -xh / | sort -h | tail")
    [ "$(timedatectl show -p NTPSynchronized --value 2>/dev/null)" != no ] ||
        FOUND+=("the clock is not synchronised with the network" "sudo timedatectl set-ntp true. It needs a connection to a time server")
}

# report [--json]: in the place of planner, which can't run. It ends the program.
report() {
    local own i entries=''
    own=$(setting POISE_NAME)
    [ -n "$1" ] || say "$own"
    for ((i = 0; i < ${#FOUND[@]}; i += 2)); do
        entries+="${entries:+, }{\"device\": $(json "$own"), \"problem\": $(json "${FOUND[i]}"), \"advice\": $(json "${FOUND[i + 1]}")}"
        [ -n "$1" ] || printf '  ✗ %s\n    → %s\n' "${FOUND[i]}" "${FOUND[i + 1]}"
    done
    [ -z "$1" ] || say "[$entries]"
    exit 1
}
