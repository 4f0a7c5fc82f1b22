# shellcheck shell=bash
# shellcheck disable=SC2015,SC2034,SC2153 # Other parts set and use some variables; `A && B || die` is meant so.
# Commands that need the device itself: its images, its addresses and its firewall.

command_load() {
    if [ "${1:-}" = - ]; then docker load; else
        [ -f "${1:-}" ] || die "use: poise load FILE, with a file of docker save"
        docker load -i "$1"
    fi
    say "Other devices get an image from this one when they need it."
}

command_version() {
    local name image separator=''
    case $* in
    '' | --json) ;;
    --short) say "$VERSION"; return ;;
    -f[\ =]json | --format[\ =]json) set -- --json ;;
    -f[\ =]pretty | --format[\ =]pretty) set -- ;;
    *) die "version has only the options --json and --short" ;;
    esac
    if [ "${1:-}" != --json ]; then say "Poise $VERSION"; fi
    [ "${1:-}" != --json ] || printf '{"poise": %s, "services": {' "$(json "$VERSION")"
    for name in "${SERVICES[@]}"; do
        image=$(image_of "$name" 2>/dev/null) || image='not here'
        if [ "${1:-}" = --json ]; then printf '%s"%s": %s' "$separator" "$name" "$(json "${image##*:}")"; separator=', '
        elif [ "${image##*:}" != "$VERSION" ]; then say "  $name ${image##*:}"; fi
    done
    [ "${1:-}" != --json ] || say '}}'
}

# Serves the installer and a script for one new device, for an hour.
command_invite() {
    local name token folder port container address first secret pin run_file url witness=''
    [ "${1:-}" != --witness ] || set -- "${@:2}" "$1"
    name=${1:-}
    [[ " $* " != *" --witness "* ]] || witness=yes
    is_name "$name" || die "use: poise invite NAME [--replace] [--witness]. The name has $NAME_RULE"
    need_key
    run_file=$STATE/poise-$VERSION.run
    [ -f "$run_file" ] || die "the installer is not on this device: copy the .run file here and start it with sudo. It changes nothing else"
    remove_old_invitations
    for _ in $(seq 30); do ! this_device is present || break; sleep 1; done
    token=$(as_operator invite "$@" </dev/null) || exit
    folder=$STATE/invitation-$name
    install -d -o 7700 -g 7700 -m 700 "$folder"
    ln -f "$run_file" "$folder/poise.run"
    container=poise-invitation-$name
    docker rm -f "$container" >/dev/null 2>&1 || true
    for port in $(seq "$INVITATION_PORT" $((INVITATION_PORT + 9))); do port_is_used "$port" || break; done
    ! port_is_used "$port" || die "all ports for invitations are in use: let the invited devices join first, or wait an hour until their invitations end"
    open_port "$port" "the new device can get the installer"
    docker run -d --rm --name "$container" --label "poise.service=$container" --network host --user 7700:7700 --userns host -v "$folder:/srv/share:ro" "$(image_of gossip)" \
        share /srv/share --port "$port" --minutes 60 >/dev/null
    for _ in $(seq 100); do
        first=$(docker logs "$container" 2>/dev/null | head -n 1)
        [ -z "$first" ] || break
        [ -n "$(docker ps -q --filter "name=^$container\$")" ] || die "the installer can't be offered on port $port: $(docker logs "$container" 2>&1 | tail -n 1)"
        sleep 0.1
    done
    read -r secret pin < <(own_planner answer share <<<"$first") || die "gossip share doesn't say its address: $first"
    address=$(device_addresses | head -n 1)
    join_script "$name" "$token" "https://$address:$port${secret%/}" "$pin" "$run_file" "$witness" | write_file "$folder/join" 644
    [ -z "$witness" ] || say "If $name has another CPU architecture, first copy the installer for that there, and end the join command with: sudo sh -s -- --installer FILE" >&2
    say "Run this join command on $name within an hour:" >&2
    url=https://$address:$port${secret%/}/join
    # Debian has only one of the two.
    say "{ curl -fsSk --pinnedpubkey $pin $url || wget -qO- --no-check-certificate --pinnedpubkey=$pin $url; } | sudo sh"
}

# Lets browsers and programs see the site's page, which planner serves all the time.
command_web() {
    case " $* " in *" --list "* | *" --revoke"*) run_command "$@"; return ;; *" --act"*) need_key ;; esac
    open_port "$PAGE_PORT" "browsers reach the dashboard" always
    run_command --address "$(device_addresses | head -n 1)" "$@"
}

# On any address. 7703 and 7704 are those of the page and of the name server, also while these don't listen.
port_is_used() { [[ $1 == 770[34] ]] || grep -qsE "^ *[0-9]+: [0-9A-F]+:$(printf %04X "$1") [0-9A-F:]+ 0A " /proc/net/tcp /proc/net/tcp6; }
open_port() { # port, purpose; `always` if it isn't for an hour only
    if has_firewalld; then
        if [ $# -lt 3 ]; then
            # It closes the port by itself.
            firewall-cmd --add-port="$1/tcp" --timeout=1h >/dev/null
        elif ! firewall-cmd --permanent --query-port="$1/tcp" >/dev/null; then
            remember firewalld-port "$1/tcp"
            firewall-cmd --permanent --add-port="$1/tcp" >/dev/null && firewall-cmd --add-port="$1/tcp" >/dev/null
        fi
    elif has_ufw && ! ufw_allows "$1"; then
        remember ufw "$1/tcp"
        note "Opening TCP port $1 in the firewall, so that $2"
        ufw allow "$1/tcp" comment Poise >/dev/null
    fi
}
# Those of devices that have joined, and those that are too old.
remove_old_invitations() {
    local folder nodes container
    nodes=$(ask devices)
    for folder in "$STATE"/invitation-*; do
        [ -d "$folder" ] || continue
        container=poise-${folder##*/}
        if has_line "$nodes" "${folder##*/invitation-}"; then docker rm -f "$container" >/dev/null 2>&1 || true; fi
        [ -n "$(docker ps -q --filter "name=^$container\$")" ] || rm -rf "$folder"
    done
}

join_script() { # name, invitation, URL, pin, installer, `yes` for a witness
    local peers key value
    peers=$({ device_addresses | head -n 1; ask addresses; } | awk 'NF && !seen[$0]++' | head -n 8 | paste -sd,)
    cat <<END
#!/bin/sh
# Installs Poise on the device $1 and adds it to the site $(setting POISE_SITE).
main() {
    set -eu
    [ "\$(id -u)" = 0 ] || { echo "run the join command with sudo at its end: … | sudo sh" >&2; exit 1; }
    folder=$STATE
    file=\$folder/poise-joining.run
    mkdir -p "\$folder"
    check() { echo "$(sha256sum <"$5" | cut -d' ' -f1)  \$file" | sha256sum -c --status 2>/dev/null; }
    if [ "\${1:-}" = --installer ]; then
        cp "\$2" "\$file"
        shift 2
    elif ! check; then
        echo "Getting the installer from $(setting POISE_NAME), $(($(stat -c %s "$5") / 1000000)) MB"
        if command -v curl >/dev/null; then
            curl -fSk --progress-bar --retry 5 --pinnedpubkey '$4' -o "\$file.part" '$3/poise.run'
        else
            wget -q --show-progress --no-check-certificate --pinnedpubkey='$4' -O "\$file.part" '$3/poise.run'
        fi
        mv "\$file.part" "\$file"
        check || { echo "The installer has not arrived completely: run the join command again." >&2; exit 1; }
    fi
    chmod 755 "\$file"
    POISE_NAME='$1' POISE_INVITATION='$2' POISE_PEERS='$peers'
    export POISE_NAME POISE_INVITATION POISE_PEERS
END
    [ -z "$6" ] || say "    export POISE_WITNESS=yes"
    for key in SITE OPERATOR NETWORK ELECTION PROTECT DATA; do
        value=$(setting "POISE_$key")
        # Without a setting the services use this network.
        [ "$key" != NETWORK ] || value=${value:-10.99.0.0/16}
        [ -z "$value" ] || printf "    export POISE_%s='%s'\n" "$key" "$value"
    done
    cat <<'END'
    "$file" "$@" </dev/null
    rm -f "$file"
}
main "$@"
END
}
