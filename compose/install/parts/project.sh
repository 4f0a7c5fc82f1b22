# shellcheck shell=bash
# Commands for a Compose project, whose files planner must see and whose images Docker builds.
#
# After `--resolved PLACE FOLDER FILE --`, standard input is what print_project prints. The files are at PLACE, and were at FOLDER on the
# user's computer.

command_up() { run_project submit "$@"; }
command_diff() { run_project submit "$@" --dry-run; }
command_config() { run_project config "$@"; }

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

run_project() { # command of planner, argument...
    local command=$1 place folder file parts facts='' fact path word build='' options=() words=(); shift
    [ "$command" = config ] || need_key
    proxy_options
    # A single app, or a file on standard input.
    [ "${1:-}" = --resolved ] || { planner_run "${options[@]}" -- "$command" "$@"; return; }
    place=$(cd "$2" && pwd) folder=$3 file=$4
    # The container sees the folder under its own path. There it would hide programs of the image.
    [[ ! $folder =~ ^(/|/(bin|dev|etc|lib|lib64|proc|run|sbin|sys|usr|var)(/(bin|lib|local|local/.*|sbin))?)$ ]] ||
        die "put $(basename "$file") into a folder of its own, not into $folder"
    for word in "${@:6}"; do
        # Without --pull, the apps would keep the images that they have.
        if [ "$word" = --build ]; then build=yes words+=(--pull); else words+=("$word"); fi
    done
    mapfile -d '' parts
    image_of planner >/dev/null
    facts=$(printf '%s\0' "${parts[@]}" | own_planner answer project "$folder" 2>&1) || [ $? = "$UNKNOWN_COMMAND" ] || die "$facts"
    while read -r fact path; do
        if [ "$fact" = beside ] && [ "$place" = "$folder" ] && [ -e "$path" ]; then
            options+=(--mount "type=bind,source=$path,target=$path,readonly")
            words+=(--beside "$path")
        fi
    done <<<"$facts"
    if [[ $place == "$folder" && $command == submit && " ${words[*]} " != *" --dry-run "* ]]; then remember_folders "$facts"; fi
    if has_line "$facts" build && [[ $command != config && " ${words[*]} " != *" --dry-run "* ]]; then
        [ "$place" = "$folder" ] || die "this project has images to build: run this command on a device"
        build_images "${parts[0]}" "$build" || return
    fi
    until { printf '%s' "${parts[0]}"; [ ${#parts[@]} = 1 ] || printf '\0%s' "${parts[@]:1}"; } |
        planner_run --mount "type=bind,source=$place,target=$folder,readonly" "${options[@]}" --workdir "$folder" -- \
            "$command" - --source "$file" "${words[@]}"; do
        ask_to_replace $? || return
        words+=(--replace-files)
    done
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

# fetch_files PROJECT: keeps the single files of its apps that have stopped on other devices, for return_folders.
# Those devices remove the containers when the data leaves.
fetch_files() {
    local app volume target path file
    [ -s "$STATE/projects/$1" ] || return 0
    install -d -m 700 "$STATE/fetched/$1"
    while IFS=$'\t' read -r app volume target path; do
        file=$STATE/fetched/$1/$volume
        if [ ! -f "$path" ] || docker container inspect "poise-app-$app" >/dev/null 2>&1; then continue; fi
        if "$HERE/poise" cp "$app:$target" "$file.new" 2>/dev/null </dev/null; then mv "$file.new" "$file"; fi
    done <"$STATE/projects/$1"
}

# return_folders PROJECT [MARK]: puts what its apps have written beside the Compose file, where Docker Compose expects
# it. The apps must have stopped, with their data on this device. With MARK, only if they have written since that file
# was made. It adds their volumes to RETURNED.
RETURNED=()
return_folders() {
    local app volume target path source copy
    [ -s "$STATE/projects/$1" ] || return 0
    # A folder comes before those in it.
    while IFS=$'\t' read -r app volume target path; do
        [ ! -L "$path" ] || path=$(readlink -f "$path")
        copy=$path.from-poise
        rm -rf "$copy"
        if [ -f "$path" ]; then
            if ! docker cp -q "poise-app-$app:$target" "$copy" 2>/dev/null &&
                ! cp -p "$STATE/fetched/$1/$volume" "$copy" 2>/dev/null; then
                [ -n "${2:-}" ] || say "$path stays as it is, because $app has no container that can be reached." \
                    "Changes of the app are in poise-replaced-files of Docker's folder on its last device."
                continue
            fi
            chown --reference="$path" "$copy" && chmod --reference="$path" "$copy"
        else
            source=$(docker volume inspect -f '{{.Mountpoint}}' "$volume" 2>/dev/null) || continue
            [ -z "${2:-}" ] || [ -n "$(find "$source" -type f -newer "$2" ! -name .poise-shipped -print -quit)" ] || continue
            note "Copying the newest state of $path"
            mkdir -p "${path%/*}"
            cp -a --reflink=auto "$source" "$copy" ||
                { rm -rf "$copy"; die "$path has not got its newest state: make room on its disk, and run this again"; }
            rm -f "$copy/.poise-shipped"
            RETURNED+=("$volume")
        fi
        put_in_place "$copy" "$path"
    done < <(sort -t $'\t' -k4,4 -u "$STATE/projects/$1")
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

# build_images DOCUMENT ALL: builds the images that are missing, or all. Other devices get them from here.
build_images() {
    local image images missing=$2
    images=$(docker compose -f - config --images <<<"$1") || return
    for image in $images; do
        docker image inspect "$image" >/dev/null 2>&1 || missing=yes
    done
    [ -z "$missing" ] || docker compose -f - build <<<"$1" >&2
}
