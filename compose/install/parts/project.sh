# shellcheck shell=bash
# Commands for a Compose project, whose files planner must see and whose images Docker builds.
#
# After `--resolved PLACE FOLDER FILE --`, standard input is what print_project prints. The files are at PLACE, and were at FOLDER on the
# user's computer.

command_up() { run_project submit "$@"; }
command_diff() { run_project submit "$@" --dry-run; }
command_config() { run_project config "$@"; }

# `poise` has made `up` of it if it names a service.
command_scale() { die "name a service and its replicas: poise scale web=3"; }

# take_project ARGUMENT...: sets the caller's `parts`, `place` and `folder`.
take_project() {
    [ "${1:-}" = --resolved ] || die "name services or a Compose file: poise help $VERB"
    place=$(cd "$2" && pwd) folder=$3
    mapfile -d '' parts
}

# For the project in the caller's `parts`. That has only the services of the chosen profiles, and still names those.
compose_resolved() { docker compose -f - --profile '*' "$@" <<<"${parts[0]}"; }

# After `poise --host`, the build reads the copy of the project's folder.
compose_build() {
    local parts=("${parts[0]}")
    [ "$place" = "$folder" ] || parts[0]=$(own_planner answer buildable "$folder" "$place" <<<"${parts[0]}") || return
    compose_resolved build "$@"
}

# With the logins of the user who has called sudo. A build would leave files of root in that folder.
command_push() {
    local parts place folder logins
    take_project "$@"
    logins=$(home_of_user)/.docker
    [ -f "$logins/config.json" ] || logins=$HOME/.docker
    DOCKER_CONFIG=${DOCKER_CONFIG:-$logins} compose_resolved push "${@:6}"
}

command_build() {
    local parts place folder fact image
    take_project "$@"
    compose_build "${@:6}" || return
    [[ " $* " != *" --dry-run "* ]] || return 0
    printf '%s\0' "${parts[@]}" | own_planner answer project "$3" | while read -r fact image; do
        [ "$fact" != builds ] || ask built "$image"
    done
}

# In a container of its own, which gets the user's signals. A command of `docker exec` would go on, and with it the app's
# one-off container. After `--project-in PATH FOLDER FILE`, that path has what print_project prints.
command_run() {
    local place folder='' file parts facts options=() words=() own=() word position build=''
    if [ "${1:-}" = --project-in ]; then
        mapfile -d '' parts <"$2"
        place=$3 folder=$3 file=$4
        shift 4
    fi
    position=$(app_position "$@")
    for word in "${@:1:position-1}"; do
        if [ "$word" = --build ]; then build=all; else own+=("$word"); fi
    done
    if [[ -n $folder && ! $folder =~ $SYSTEM_FOLDERS ]] && has_key; then
        mount_project
        find_services "${!position}"
        # An app whose image was built on another device needs no build here.
        if [ -n "$build" ] || ! lacks_images "${services[@]}" || ! ask app "${!position}.$PROJECT" >/dev/null 2>&1; then offer_project; fi
    elif [ -n "$build" ]; then
        die "--build needs the operator's key, and a service of the Compose file in this folder"
    fi
    DOCKER_OPTIONS=(--sig-proxy "${options[@]}")
    run_command "${own[@]}" "${@:position}"
}

# For command_run: builds the images, and adds to its `options` and `own` what lets planner read the project.
offer_project() {
    local mounts=("${options[@]}") word
    build_images "$build" "${services[@]}"
    DOCUMENT=$(mktemp /run/poise-project.XXXXXX)
    trap 'rm -f "$DOCUMENT"' EXIT
    join_parts >"$DOCUMENT"
    proxy_options
    options+=("${mounts[@]}" --mount "type=bind,source=$DOCUMENT,target=$DOCUMENT,readonly")
    for word in - --source "$file" --document "$DOCUMENT" "${words[@]}"; do own+=("--project-argument=$word"); done
    [ -z "$build" ] || own+=(--built)
}

command_down() {
    local name
    # From `poise --host` of version 0.2.
    if [ "${1:-}" = --resolved ]; then
        name=$(own_planner answer project / | sed -n 's/^name //p')
        set -- --project "$name" "${@:6}"
    fi
    run_command "$@"
}

# Sets the caller's `options` to what Docker must give a command that makes the site's proxy.
proxy_options() {
    local path
    path=$(setting POISE_ACME_ROOT)
    options=(-e POISE_TAG="$VERSION" -e POISE_ACME="$(setting POISE_ACME)" -e POISE_ACME_ROOT="${path:+$(cat "$path")}")
    options+=(-e POISE_WEB_CLIENTS="$(setting POISE_WEB_CLIENTS)")
}

command_domain() {
    local options
    proxy_options
    # shellcheck disable=SC2034 # run_command reads it.
    DOCKER_OPTIONS=("${options[@]}")
    run_command "$@"
}

# The container sees a project's folder under its own path. There these would hide programs of the image.
SYSTEM_FOLDERS='^(/|/(bin|dev|etc|lib|lib64|proc|run|sbin|sys|usr|var)(/(bin|lib|local|local/.*|sbin))?)$'

join_parts() {
    printf '%s' "${parts[0]}"
    [ ${#parts[@]} = 1 ] || printf '\0%s' "${parts[@]:1}"
}

# mount_project: from the caller's `parts`, `place` and `folder`. Sets `facts`, and adds to `options` and `words` what
# lets planner see the project's files.
mount_project() {
    local fact path
    image_of planner >/dev/null
    facts=$(printf '%s\0' "${parts[@]}" | own_planner answer project "$folder" 2>&1) || [ $? = "$UNKNOWN_COMMAND" ] || die "$facts"
    options+=(--mount "type=bind,source=$place,target=$folder,readonly" --workdir "$folder")
    while read -r fact path; do
        if [ "$fact" = beside ] && [ "$place" = "$folder" ] && [ -e "$path" ]; then
            options+=(--mount "type=bind,source=$path,target=$path,readonly")
            words+=(--beside "$path")
        fi
    done <<<"$facts"
}

run_project() { # command of planner, argument...
    local command=$1 place folder file parts facts='' word build='' options=() words=(); shift
    [ "$command" = config ] || need_key
    proxy_options
    options+=("${DOCKER_OPTIONS[@]}")
    # A single app, or a file on standard input.
    [ "${1:-}" = --resolved ] || { planner_run "${options[@]}" -- "$command" "$@"; return; }
    place=$(cd "$2" && pwd) folder=$3 file=$4
    [[ ! $folder =~ $SYSTEM_FOLDERS ]] || die "put $(basename "$file") into a folder of its own, not into $folder"
    for word in "${@:6}"; do
        case $word in --build) build=all ;; --no-build) build=none ;; *) words+=("$word") ;; esac
    done
    mapfile -d '' parts
    mount_project
    if [[ $place == "$folder" && $command == submit && " ${words[*]} " != *" --dry-run "* ]]; then remember_folders "$facts"; fi
    if has_line "$facts" build && [[ $command != config && $build != none && " ${words[*]} " != *" --dry-run "* ]]; then
        find_services "${words[@]}"
        build_images "$build" "${services[@]}" || return
        [ -z "$build" ] || words+=(--built)
    fi
    until join_parts | planner_run "${options[@]}" -- "$command" - --source "$file" "${words[@]}"; do
        ask_to_replace $? || return
        words+=(--replace-files)
    done
}

# find_services WORD...: sets `services` to those that `up` is for; empty for all.
find_services() {
    local word previous=''
    services=()
    for word; do
        [[ $word == -* || $previous == --beside || $previous == --adopted-volume ]] || takes_value "$previous" || services+=("$word")
        previous=$word
    done
    [[ ${#services[@]} != 0 && " $* " != *" --no-deps "* ]] || return 0
    # With --services, Docker Compose would list them all.
    mapfile -t services < <(compose_resolved config "${services[@]}" 2>/dev/null |
        sed -nE '/^services:/,/^[a-z]/s/^  "?([^ ":]+)"?:$/\1/p')
}

# remember_folders FACTS: notes which files of a project its apps write to, for return_folders.
remember_folders() {
    local name
    name=$(sed -n 's/^name //p' <<<"$1")
    [ -n "$name" ] || return 0
    mkdir -p "$STATE/projects"
    sed -n 's/^writes //p' <<<"$1" | write_file "$STATE/projects/$name" 600
}

# stop_apps APP...: fails only if one still runs here. One that has failed can't be stopped, and needn't be.
stop_apps() {
    local app
    ! as_operator stop "$@" </dev/null || return 0
    for app; do [ -z "$(docker ps -q --filter "label=poise.app=$app")" ] || return; done
}

# return_folders PROJECT [MARK]: puts what its apps have written beside the Compose file, where Docker Compose expects
# it. The apps must have stopped, with their data on this device. With MARK, only if they have written since that file
# was made. It adds their volumes to RETURNED.
RETURNED=()
return_folders() {
    local app volume target path
    while IFS=$'\t' read -r app target path; do
        [ ! -f "$path" ] || return_file "$app" "$target" "$path"
    done < <(ask bound "$1")
    [ -s "$STATE/projects/$1" ] || return 0
    # A folder comes before those in it.
    while IFS=$'\t' read -r app volume target path; do
        [ ! -L "$path" ] || path=$(readlink -f "$path")
        # A power cut may have come between the two renames.
        [[ -e $path || ! -f $path.from-poise ]] || mv -T "$path.from-poise" "$path"
        if [ -f "$path" ]; then return_file "$app" "$target" "$path"; else return_volume "$volume" "$path" "${2:-}"; fi
    done < <(sort -t $'\t' -k4,4 -u "$STATE/projects/$1")
}

volume_folder() { docker volume inspect -f '{{.Mountpoint}}' "$1" 2>/dev/null; }

# export_data SOURCE PATH: has the cluster write a volume, or a file VOLUME/NAME, to PATH.from-poise. A file in a folder
# of the device is the user's already.
export_data() {
    local partial=$2.from-poise.partial status=0
    rm -rf "$2.from-poise" "$partial"
    mkdir -p "${2%/*}"
    mkdir -m 700 "$partial" || status=$?
    if [[ $1 == /* ]]; then
        cp -a "$1" "$partial/export" || status=$?
    else
        own_planner volumes export "$1" </dev/null | tar -x --no-unquote -C "$partial" --strip-components=1 \
            --numeric-owner --xattrs --xattrs-include='*' --acls --delay-directory-restore --warning=none || status=$?
    fi
    [ $status != 0 ] || mv -T "$partial/export" "$2.from-poise" || status=$?
    rm -rf "$partial"
    [ $status = 0 ] || die "$2 has not got its newest state: see above why, and run this again"
}

return_volume() { # volume, path, mark as for return_folders
    local source
    source=$(volume_folder "$1") || return 0
    [ -z "$3" ] || [ -n "$(find "$source" -type f -newer "$3" ! -name .poise-shipped -print -quit)" ] || return 0
    note "Copying the newest state of $2"
    export_data "$1" "$2"
    rm -f "$2.from-poise/.poise-shipped"
    RETURNED+=("$1")
    put_in_place "$2.from-poise" "$2"
}

# What follows the name of a database of SQLite or DuckDB in those of its journals.
JOURNALS=(-wal -journal .wal)

# A file that the app has not changed is in no volume, and stays as it is. Of a file of the device only journals are.
return_file() { # app, target, path
    local name source folder suffix container
    name=$(ask file "$1$2") || die "planner doesn't say where $1 has $2: see poise doctor. Then run this again"
    source=$name
    if [[ $source != /* ]]; then
        folder=$(volume_folder "${source%%/*}") || return 0
        source=$folder/${source#*/}
    fi
    if [[ -f $source && ! -L $source ]]; then
        export_data "$name" "$3"
        [ -f "$3.from-poise" ] || die "migrator is older than this command: finish the update, and run this again"
        put_in_place "$3.from-poise" "$3"
    # The journal of another state of the file would damage that.
    elif ! grep -qsF "$(stat -Lc '"%s %.9Y"' "$3" | sed -E 's/[.,]0{0,8}/ /')" "${folder:-}/.poise-journals"; then
        return 0
    fi
    for suffix in "${JOURNALS[@]}"; do
        [[ -s $source$suffix && ! -L $source$suffix ]] || continue
        # Docker Compose mounts only the database, so its container needs the journal in its own layer.
        for container in $(docker ps -aq --filter "volume=$3"); do
            tar -C "${source%/*}" -c "./${source##*/}$suffix" | docker cp - "$container:${2%/*}/"
        done
        export_data "$name$suffix" "$3$suffix"
        say "Warning: the newest writes of $3 are in its journal. The present container has it, but a new one won't."
        say "Let the app close or checkpoint its database before you recreate the container. A copy of the journal is in $3$suffix.from-poise."
    done
}

# put_in_place NEW PATH: what was there stays under another name.
put_in_place() {
    local kept
    if diff -rq --no-dereference "$1" "$2" >/dev/null 2>&1; then rm -rf "$1"; return; fi
    kept=$2.before-$(date +%F-%H%M%S)
    sync -f "$1"
    if [ -e "$2" ] && ! rmdir "$2" 2>/dev/null; then
        mv -T "$2" "$kept" || die "the newest state of $2 is in $1, and can't take its place: move its files there yourself"
        say "$2 has the newest data now. What it had before is in $kept."
    fi
    mv -T "$1" "$2"
    sync -f "$2"
}

# lacks_images [SERVICE...]: whether this device lacks an image that the caller's `parts` and `facts` would build.
lacks_images() {
    local image
    has_line "$facts" build || return 1
    for image in $(compose_resolved config --images "$@"); do
        ! has_line "$facts" "builds $image" || docker image inspect "$image" >/dev/null 2>&1 || return 0
    done
    return 1
}

# build_images ALWAYS [SERVICE...]: builds them if one is missing, or always. Other devices get them from here.
build_images() {
    [ -n "$1" ] || lacks_images "${@:2}" || return 0
    compose_build "${@:2}" >&2
}
