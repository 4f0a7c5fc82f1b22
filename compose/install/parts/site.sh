# shellcheck shell=bash
# shellcheck disable=SC2015,SC2034,SC2153 # Other parts set and use some variables; `A && B || die` is meant so.
# What `poise` does with apps and devices: mostly it calls the services' own commands.

# planner_run DOCKER_OPTION... -- ARGUMENT...: runs a command of planner in a container of its own, which has the operator's key. So
# the running service needs no key.
planner_run() {
    local options=() image name=poise-command-$$ status=0
    while [ "$1" != -- ]; do options+=("$1"); shift; done
    shift
    image=$(image_of planner)
    [ ! -t 0 ] || [ ! -t 1 ] || options+=(-t)
    # The program is the container's first process, which Ctrl-C doesn't end.
    trap 'docker kill "$name" >/dev/null 2>&1; exit 130' INT TERM
    # monitor measures services by this label, and the running planner has the image's.
    docker run --rm -i --name "$name" --label "poise.service=$name" --network none --user 0:7700 --userns host \
        -e POISE_COMMAND=poise -e POISE_PROTECT="$(setting POISE_PROTECT)" -v poise_planner-socket:/run/poise/planner \
        -v poise_migrator-socket:/run/poise/migrator -v "$SETTINGS/operator:/etc/poise/operator:ro" \
        "${options[@]}" "$image" "$@" || status=$?
    trap - INT TERM
    return $status
}

need_key() {
    local peer
    [ ! -e "$SETTINGS/operator/key" ] || return 0
    peer=$(setting POISE_PEERS)
    die "the operator's key is on another device of this site, probably on ${peer%%,*}. Run this there, or from here: poise --host ${peer%%,*} …"
}

as_operator() {
    case " $* " in *" --help "* | *" -h "*) service planner "$@"; return ;; esac
    need_key
    planner_run -- "$@"
}

# Sets FILE, the first word that is no option, and REST, all others. These options of `planner submit` and `remove` have a value.
split_file() {
    FILE='' REST=()
    while [ $# -gt 0 ]; do
        case $1 in
        -p | --project | --project-name | --on | --timeout | --operator-key) REST+=("$1"); [ $# -lt 2 ] || { shift; REST+=("$1"); } ;;
        -?*) REST+=("$1") ;;
        *) if [ -z "$FILE" ]; then FILE=$1; else REST+=("$1"); fi ;;
        esac
        shift
    done
}

# run_project COMMAND ARGUMENT...: `poise` has had Docker Compose read the project, and gives it on standard input (see read_project).
run_project() {
    local command=$1 place folder file project options=() beside=() words=(); shift
    case " $* " in
    *" --help "* | *" -h "*) service planner "$command" --help; return ;;
    *" --resolved "*) ;;
    # A single app, or a file on standard input.
    *) as_operator "$command" "$@"; return ;;
    esac
    [ "$command" = config ] || need_key
    place=$(cd "$2" && pwd) folder=$3 file=$4 project=$(cat)
    shift 4
    while [ "$1" != -- ]; do
        options+=(--mount "type=bind,source=$1,target=$1,readonly")
        beside+=(--beside "$1")
        shift
    done
    words=("${@:2}")
    [ "$command" = config ] || build_images
    # The container sees the folder under its own path. There it would hide programs of the image.
    [[ ! $folder =~ ^(/|/(bin|dev|etc|lib|lib64|proc|run|sbin|sys|usr|var)(/(bin|lib|local|local/.*|sbin))?)$ ]] ||
        die "put $(basename "$file") into a folder of its own, not into $folder"
    planner_run --mount "type=bind,source=$place,target=$folder,readonly" "${options[@]}" --workdir "$folder" -- \
        "$command" - --source "$file" "${beside[@]}" "${words[@]}" <<<"$project"
}

# Builds the images of run_project's project that are missing, or all with --build. Other devices get them from here.
build_images() {
    local image images plain word missing='' rest=()
    for word in "${words[@]}"; do
        # Without --pull, the apps would keep the images that they have.
        if [ "$word" = --build ]; then missing=yes rest+=(--pull); else rest+=("$word"); fi
    done
    words=("${rest[@]}")
    [[ $project == *'"build": {'* && " ${words[*]} " != *" --dry-run "* ]] || return 0
    [ "$place" = "$folder" ] || die "this project has images to build: run this command on a device"
    # Docker Compose itself knows no secrets with a content (see with_variables). To build, it needs none.
    plain=$(sed 's/^\( *\)"content": ".*"\(,\{0,1\}\)$/\1"environment": "HOME"\2/' <<<"$project")
    images=$(docker compose -f - config --images <<<"$plain")
    for image in $images; do
        docker image inspect "$image" >/dev/null 2>&1 || missing=yes
    done
    [ -z "$missing" ] || docker compose -f - build <<<"$plain" >&2
}

take_down() {
    local project
    if [ "${1:-}" = --resolved ]; then
        project=$(sed -n 's/^  "name": "\(.*\)",\{0,1\}$/\1/p' | head -n 1)
        while [ "$1" != -- ]; do shift; done
        as_operator remove --project "$project" "${@:2}" </dev/null
        return
    fi
    split_file "$@"
    case " ${REST[*]} " in
    *" -p "* | *" --project "* | *" --project-name "*)
        [ -z "$FILE" ] || die "name a file or a project, not both"
        REST=("${REST[@]/#--project-name/--project}")
        as_operator remove "${REST[@]/#-p/--project}" ;;
    *) about_app remove "$FILE" "${REST[@]}" ;;
    esac
}

list_apps() {
    local words=() word
    for word; do [ "$word" != -p ] || word=--project; words+=("$word"); done
    service planner apps "${words[@]}"
}

# Every device can list the site's data. Changes need the operator's key.
volumes() {
    case ${1:-list} in
    list | ls | help | -*) service planner volumes "$@" ;;
    *) as_operator volumes "$@" ;;
    esac
}

# The address of a device of the site, without its port.
address_of() {
    local name address
    while IFS=$SEPARATOR read -r name address; do
        if [ "$name" = "$1" ]; then echo "${address%:*}"; return; fi
    done < <(service gossip peers --json | fields name address)
    die "this device doesn't know the address of $1: see poise nodes"
}

# find_app APP: sets APP and NODE. The app SERVICE.PROJECT can also be called SERVICE, if there is only one.
find_app() {
    local app=${1,,} name node full found=()
    while IFS=$SEPARATOR read -r name node full; do
        # A name that is too long was shortened.
        full=${full:-$name}
        if [ "$name" = "$app" ] || [ "$full" = "$app" ]; then found=("$name" "$node"); break; fi
        if [ "${full%%.*}" = "$app" ]; then found+=("$name" "$node"); fi
    done < <(service planner apps --json | fields name node fullName)
    [ ${#found[@]} -gt 0 ] || die "there is no app $app: see poise ps"
    [ ${#found[@]} = 2 ] || die "several apps are called $app: use the whole name, as poise ps shows it"
    APP=${found[0]} NODE=${found[1]}
}

# about_app VERB ARGUMENT...: a command whose first argument that is no option is an app.
about_app() {
    local verb=$1 words=("$1") previous='' seen='' word; shift
    for word; do
        case $previous:$word in
        -n:* | --tail:* | --height:* | *:-*) ;;
        *) [ -n "$seen" ] || { find_app "$word"; seen=yes word=$APP; } ;;
        esac
        words+=("$word")
        previous=$word
    done
    case $verb in move | remove) as_operator "${words[@]}" ;; *) service_command "${words[@]}" ;; esac
}

run_in_app() {
    local in_docker=-i in_ssh=-T address
    [ $# -gt 1 ] || die "use: poise exec APP COMMAND…, for example: poise exec db sh"
    find_app "$1"; shift
    [ -n "$NODE" ] || die "$APP doesn't run: poise explain $APP says why"
    if [ -t 0 ] && [ -t 1 ]; then in_docker=-it in_ssh=-t; fi
    if [ "$NODE" = "$(setting POISE_NAME)" ]; then exec docker exec "$in_docker" "poise-app-$APP" "$@"; fi
    command -v ssh >/dev/null || die "$APP runs on $NODE, and this device has no ssh: install openssh-client, or run the command on $NODE"
    address=$(address_of "$NODE")
    set -- ssh "$in_ssh" -o StrictHostKeyChecking=accept-new "$address" "$(quoted /usr/local/bin/poise exec "$APP" "$@")"
    # With the keys and settings of the user who has called sudo.
    if [ -n "${SUDO_USER:-}" ]; then exec sudo -u "$SUDO_USER" -- "$@"; fi
    exec "$@"
}

load_images() {
    if [ "${1:-}" = - ]; then docker load; else
        [ -f "${1:-}" ] || die "use: poise load FILE, with a file of docker save"
        docker load -i "$1"
    fi
    say "Other devices get an image from this one when they need it."
}

# service_command VERB ARGUMENT...: finds the service that has the command.
service_command() {
    local verb=$1 name=''; shift
    case $verb in
    nodes | explain | prepare-shutdown | chain | leave | rotate | simulate) name=planner ;;
    logs | moves | network | preflight | runtime) name=migrator ;;
    top | sample) name=monitor ;;
    peers | scores | share | claim-key) name=gossip ;;
    leader) name=consensus ;;
    run | health | [!a-z]*) ;;
    *) for name in "${SERVICES[@]}" ''; do [ -z "$name" ] || has_command "$name" "$verb" || continue; break; done ;;
    esac
    [ -n "$name" ] || die "there is no command $verb: poise help lists them"
    local options=(-i -e POISE_COMMAND=poise)
    if [ -t 0 ] && [ -t 1 ]; then options+=(-t); fi
    image_of "$name" >/dev/null
    exec docker exec "${options[@]}" "poise-$name" "$name" "$verb" "$@"
}
# The help of a command that doesn't exist is that of the whole service.
has_command() { [[ $(docker exec "poise-$1" "$1" help "$2" 2>/dev/null) == *"USAGE: $1 $2"* ]]; }

help_for() {
    case $1 in
    up | diff) service planner submit --help ;;
    down) service planner remove --help ;;
    ps) service planner apps --help ;;
    backup | restore) main "$1" --help ;;
    exec | load | invite | web | doctor | uninstall | version) usage | grep -E "^  $1 " ;;
    submit | remove | move | drain | undrain | dismiss | recover | configure | operator) service planner "$1" --help ;;
    *) service_command "$1" --help ;;
    esac
}

show_versions() {
    local name image separator=''
    if [ "${1:-}" != --json ]; then say "Poise $(cat "$HERE/VERSION")"; fi
    [ "${1:-}" != --json ] || printf '{"poise": %s, "services": {' "$(json "$(cat "$HERE/VERSION")")"
    for name in "${SERVICES[@]}"; do
        image=$(image_of "$name" 2>/dev/null) || image='not here'
        if [ "${1:-}" = --json ]; then printf '%s"%s": %s' "$separator" "$name" "$(json "${image##*:}")"; separator=', '
        elif [ "${image##*:}" != "$(cat "$HERE/VERSION")" ]; then say "  $name ${image##*:}"; fi
    done
    [ "${1:-}" != --json ] || say '}}'
}

# Serves the installer and a script for one new device, for an hour.
invite() {
    local name=${1:-} token folder port container address first secret pin run_file url
    is_name "$name" || die "use: poise invite NAME [--replace]. The name has $NAME_RULE"
    need_key
    run_file=$STATE/poise-$(cat "$HERE/VERSION").run
    [ -f "$run_file" ] || die "the installer is not on this device: copy the .run file here and start it with sudo. It changes nothing else"
    remove_old_invitations
    for _ in $(seq 30); do ! is_present || break; sleep 1; done
    token=$(as_operator invite "$@" </dev/null) || exit
    folder=$STATE/invitation-$name
    install -d -o 7700 -g 7700 -m 700 "$folder"
    ln -f "$run_file" "$folder/poise.run"
    for port in $(seq "$INVITATION_PORT" $((INVITATION_PORT + 9))); do ! port_is_used "$port" || continue; break; done
    open_port "$port" "the new device can get the installer"
    container=poise-invitation-$name
    docker rm -f "$container" >/dev/null 2>&1 || true
    docker run -d --rm --name "$container" --label "poise.service=$container" --network host --user 7700:7700 --userns host -v "$folder:/srv/share:ro" "$(image_of gossip)" \
        share /srv/share --port "$port" --minutes 60 >/dev/null
    for _ in $(seq 100); do
        first=$(docker logs "$container" 2>/dev/null | head -n 1)
        [ -z "$first" ] || break
        [ -n "$(docker ps -q --filter "name=^$container\$")" ] || die "the installer can't be offered on port $port: $(docker logs "$container" 2>&1 | tail -n 1)"
        sleep 0.1
    done
    secret=$(sed -n 's/.*"address" *: *"\([^"]*\)".*/\1/p' <<<"$first")
    pin=$(sed -n 's/.*"pin" *: *"\([^"]*\)".*/\1/p' <<<"$first")
    [ -n "$secret" ] && [ -n "$pin" ] || die "gossip share doesn't say its address: $first"
    address=$(device_addresses | head -n 1)
    join_script "$name" "$token" "https://$address:$port${secret%/}" "$pin" "$run_file" | write_file "$folder/join" 644
    say "Run this line on $name within an hour:" >&2
    url=https://$address:$port${secret%/}/join
    # Debian has only one of the two.
    say "{ curl -fsSk --pinnedpubkey $pin $url || wget -qO- --no-check-certificate --pinnedpubkey=$pin $url; } | sudo sh"
}

# Lets browsers and programs see the site's page, which planner serves all the time.
show_page() {
    case " $* " in
    *" --help "* | *" -h "* | *" --list "*) service planner web "$@"; return ;;
    # Without the key a browser is shut out, but keeps its rights. The command says so.
    *" --revoke"*) if [ -e "$SETTINGS/operator/key" ]; then as_operator web "$@"; else service planner web "$@"; fi; return ;;
    esac
    open_port "$PAGE_PORT" "browsers reach the page" always
    set -- --address "$(device_addresses | head -n 1)" "$@"
    case " $*" in *" --act"*) as_operator web "$@" ;; *) service planner web "$@" ;; esac
}

port_is_used() { (: <"/dev/tcp/127.0.0.1/$1") 2>/dev/null; }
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
    nodes=$(service planner nodes --json | fields name)
    for folder in "$STATE"/invitation-*; do
        [ -d "$folder" ] || continue
        container=poise-${folder##*/}
        if has_line "$nodes" "${folder##*/invitation-}"; then docker rm -f "$container" >/dev/null 2>&1 || true; fi
        [ -n "$(docker ps -q --filter "name=^$container\$")" ] || rm -rf "$folder"
    done
}

join_script() { # name, invitation, URL, pin, installer
    local peers key value
    peers=$({ device_addresses | head -n 1; service gossip peers --json | fields address | sed 's/:[0-9]*$//'; } | awk 'NF && !seen[$0]++' | head -n 8 | paste -sd,)
    cat <<END
#!/bin/sh
# Installs Poise on the device $1 and adds it to the site $(setting POISE_SITE).
main() {
    set -eu
    [ "\$(id -u)" = 0 ] || { echo "run the line with sudo at its end: … | sudo sh" >&2; exit 1; }
    folder=$STATE
    file=\$folder/poise-joining.run
    mkdir -p "\$folder"
    check() { echo "$(sha256sum <"$5" | cut -d' ' -f1)  \$file" | sha256sum -c --status 2>/dev/null; }
    if ! check; then
        echo "Getting the installer from $(setting POISE_NAME), $(($(stat -c %s "$5") / 1000000)) MB"
        if command -v curl >/dev/null; then
            curl -fSk --progress-bar --retry 5 --pinnedpubkey '$4' -o "\$file.part" '$3/poise.run'
        else
            wget -q --show-progress --no-check-certificate --pinnedpubkey='$4' -O "\$file.part" '$3/poise.run'
        fi
        mv "\$file.part" "\$file"
        check || { echo "The installer has not arrived completely: run the line again." >&2; exit 1; }
    fi
    chmod 755 "\$file"
    POISE_NAME='$1' POISE_INVITATION='$2' POISE_PEERS='$peers'
    export POISE_NAME POISE_INVITATION POISE_PEERS
END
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
