# shellcheck shell=bash
# shellcheck disable=SC2015,SC2034,SC2153 # Other parts set and use some variables; `A && B || die` is meant so.
# poise doctor: says for each device what is wrong, and what to do. Exit status 1 if something is.

FOUND=()
# finding DEVICE WHAT WHAT_TO_DO
finding() { FOUND+=("$1$SEPARATOR$2$SEPARATOR$3"); }

doctor() {
    local own
    own=$(setting POISE_NAME)
    if ! docker version >/dev/null 2>&1; then
        finding "$own" "Docker doesn't answer" "start it: sudo systemctl start docker. If that fails: journalctl -u docker"
    elif is_held; then
        # All else that is wrong here follows from this.
        examine_check "$own" gossip identity "$(service gossip health 2>/dev/null | sed -n 's/^identity  *fail  *//p' || true)"
    else
        examine_services "$own"
        [ "$(state_of planner)" = '' ] || { examine_devices "$own"; examine_apps; }
        [ "$(state_of migrator)" = '' ] || examine_preflight "$own"
    fi
    examine_disk "$own"
    examine_clock "$own"
    report "$own" "${1:-}"
}

state_of() { docker inspect -f '{{if .State.Running}}{{with .State.Health}}{{.Status}}{{end}}{{end}}' "poise-$1" 2>/dev/null || true; }

examine_services() {
    local name check status reason nodes
    nodes=$(service planner nodes --json 2>/dev/null | fields name)
    for name in "${SERVICES[@]}"; do
        if [ -z "$(state_of "$name")" ]; then
            finding "$1" "the service $name doesn't run" "start it: sudo docker compose -f $SETTINGS/device.yaml up -d. If it ends again: sudo docker logs poise-$name"
            continue
        fi
        while read -r check status reason; do
            # A site of one device has no peers, but POISE_PEERS may still name some.
            [ "$name $check $nodes" != "gossip peers $1" ] || continue
            # examine_preflight tries it now.
            [ "$name $check" != "migrator checkpoints" ] || continue
            case $status in
            warn | fail) examine_check "$1" "$name" "$check" "$reason" ;;
            esac
        done < <(service "$name" health 2>/dev/null | tail -n +3)
    done
}

examine_check() { # device, service, check, reason
    case $4 in
    *". What helps: "*) finding "$1" "${4%%. What helps: *}" "${4#*. What helps: }" ;;
    *) finding "$1" "$2, $3: $4" '' ;;
    esac
}

examine_devices() {
    local name absent reachable moves
    while IFS=$SEPARATOR read -r name absent reachable moves; do
        [ "$name" != "$1" ] || continue
        if [ "$absent" = true ]; then
            finding "$name" "it is silent: its apps start elsewhere, or wait for it" "check its power and its cable, then run on it: poise doctor. If it has a new memory card: poise invite $name --replace. If it is lost for good: poise dismiss $name"
        elif [ "$reachable" != true ]; then
            finding "$name" "$1 can't reach it, but other devices can" "check the cable and the firewall of both: TCP ports 7700 and 7701 must be open"
        elif [ "$moves" = false ]; then
            finding "$name" "running apps can't move from or to it" "run on it: poise doctor"
        fi
    done < <(service planner nodes --json 2>/dev/null | fields name absent reachable movesRunningApps)
}

examine_apps() {
    local name phase node reason
    while IFS=$SEPARATOR read -r name phase node reason; do
        case $phase in
        running | moving | completed) ;;
        *) finding "${node:-the site}" "the app $name is $phase${reason:+: $reason}" "see why: poise explain $name. What it has written: poise logs $name" ;;
        esac
    done < <(service planner apps --json 2>/dev/null | fields name phase node reason)
}

examine_preflight() {
    local ok found advice
    while IFS=$SEPARATOR read -r ok found advice; do
        [ "$ok" = true ] || finding "$1" "$found" "$advice"
    done < <(service migrator preflight --json 2>/dev/null | fields ok found advice)
}

examine_disk() {
    local root free used
    root=$(docker info -f '{{.DockerRootDir}}' 2>/dev/null) || root=/
    read -r free used < <(df -Pm "${root:-/}" | awk 'NR == 2 { print $4, $5 + 0 }')
    [ "$free" -ge 1000 ] && [ "$used" -le 95 ] ||
        finding "$1" "the disk of Docker is $used % full, with $free MB free" "remove images that no container uses: sudo docker image prune --all (those of the site's apps come back by themselves). Don't prune volumes: poise volumes shows the unused ones. Large folders: sudo du -xh / | sort -h | tail"
}

examine_clock() {
    local synchronised
    synchronised=$(timedatectl show -p NTPSynchronized --value 2>/dev/null) || return 0
    [ "$synchronised" != no ] || finding "$1" "the clock is not synchronised with the network" "sudo timedatectl set-ntp true. It needs a connection to a time server"
}

report() { # own name, --json
    local device what advice last='' separator=''
    if [ "$2" = --json ]; then
        printf '['
        for what in "${FOUND[@]}"; do
            IFS=$SEPARATOR read -r device what advice <<<"$what"
            printf '%s{"device": %s, "problem": %s, "advice": %s}' "$separator" "$(json "$device")" "$(json "$what")" "$(json "$advice")"
            separator=', '
        done
        say ']'
    elif [ ${#FOUND[@]} = 0 ]; then
        say "All is well, as far as $1 can see: its services, its disk, the other devices and all apps."
    else
        while IFS=$SEPARATOR read -r device what advice; do
            [ "$device" = "$last" ] || say "$device"
            last=$device
            say "  ✗ $what"
            [ -z "$advice" ] || say "    → $advice"
        done < <(printf '%s\n' "${FOUND[@]}" | sort -s -t "$SEPARATOR" -k1,1)
    fi
    [ ${#FOUND[@]} = 0 ]
}
