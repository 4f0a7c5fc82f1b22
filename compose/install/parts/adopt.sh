# shellcheck shell=bash
# shellcheck disable=SC2034,SC2153,SC2154 # Other parts set and use some variables.
# `poise adopt`: the site takes over a project that Docker Compose runs on this device, and gives it back.

# shellcheck source=compose/install/parts/project.sh
. "$HERE/parts/project.sh"

# Containers of a project that aren't Poise's.
containers_of() { # project
    docker ps -a --filter "label=com.docker.compose.project=$1" --format '{{.ID}}|{{.Label "poise.app"}}' | sed -n 's/|$//p'
}

command_adopt() {
    local project='' back='' word containers place files facts service replica target source name=com.docker.compose.project rest=()
    for word; do
        case $word in
        --back) back=yes ;;
        --yes) YES=yes ;;
        -*) rest+=("$word") ;;
        *) project=$word ;;
        esac
    done
    [ -n "$project" ] || die "name a project of Docker Compose: $(docker compose ls -q | xargs) (poise adopt shop)"
    rejoin_operation "adopt $project"
    containers=$(containers_of "$project")
    [ -n "$containers" ] || die "Docker has no containers of the project $project: docker compose ls -a shows all projects"
    word=${containers%%$'\n'*}
    place=$(docker inspect -f "{{index .Config.Labels \"$name.working_dir\"}}" "$word")
    files=$(docker inspect -f "{{index .Config.Labels \"$name.config_files\"}}" "$word")
    cd "$place" || die "the project's folder $place is gone"
    IFS=, read -ra files <<<"$files"
    find_project "${files[@]}" -p "$project" "${rest[@]}"
    read_project
    need_key
    facts=$(print_project here | own_planner answer project "$folder")
    if [ -n "$back" ]; then
        [ -n "$(ask apps "$project")" ] || [ -z "$(docker compose -p "$project" ps -q)" ] ||
            die "Docker Compose runs $project already, and the cluster has no app of it"
        remember_folders "$facts"
        say "This will be done:"
        say "  1. Bring the apps of $project and their data to this device, and remove the apps from the cluster."
        ! has_line "$facts" mounts ||
            say "     Folders in $folder get the apps' newest data. Their present content is kept beside them."
        say "  2. Start the project with Docker Compose again, in $place"
        # Scripts for earlier versions expect no question.
        [ ! -t 0 ] || [ ! -t 1 ] || confirm "Continue?" || return 1
        operate "adopt $project" 'place files' give_back "$project" </dev/null
        return
    fi
    say "This will be done:"
    say "  1. Stop the containers of $project: $(docker inspect -f '{{slice .Name 1}}' $containers | xargs). They stay, and so do their volumes."
    say "  2. Run the same services as apps of the cluster, first on this device, with the same volumes: poise up in $place"
    ! has_line "$facts" mounts ||
        say "     Folders in $folder are copied into volumes. They get the apps' changes only when you go back."
    while IFS=$'\t' read -r service replica target source; do
        say "     The anonymous volume of $service at $target is copied, too."
        adopt_volume "$service" "$replica" "$target" "$source"
    done < <(anonymous_volumes "$project")
    say "To go back: poise adopt --back $project"
    confirm "Continue?" || return 1
    operate "adopt $project" 'containers place files facts folder file words DOCKER_OPTIONS' take_over "$project" < <(print_project here)
}

adopt_volume() { # service, replica, target, folder
    DOCKER_OPTIONS+=(--mount "type=bind,source=$4,target=$4,readonly")
    words+=(--adopted-volume "$1"$'\t'"$2"$'\t'"$3"$'\t'"$4")
}

# It can be repeated: planner copies no data that an app has already.
take_over() { # project
    if ! is_done stop; then
        # shellcheck disable=SC2086 # several words
        remember_restart_policies "$1" $containers
        # Docker must not start them again with the device.
        # shellcheck disable=SC2086 # several words
        { docker update --restart=no $containers; docker stop $containers; } >/dev/null
        mark_done stop
    # Somebody has started them during an interruption, so what was copied is outdated.
    elif [[ $(containers_of "$1" | xargs -r docker inspect -f '{{.State.Running}}') == *true* ]]; then
        mark_done trial
    fi
    if ! is_done trial; then
        if check_journals "$1" && adopt_single_files &&
            (run_project submit --resolved "$folder" "$folder" "$file" -- --adopt --on "$(setting POISE_NAME)" "${words[@]}"); then return; fi
        services_answer || die "the services don't answer: see poise doctor. Then run this again, or: poise adopt --back $1"
        mark_done trial
    fi
    note "The cluster can't run all services: $1 goes on as before"
    give_back "$1" "$OPERATION/data/done-stop"
    return 1
}

# A single file that has changed since its container was made is the app's data, and keeps its time. Others are shipped.
adopt_single_files() {
    local container service replica created source target volume label='index .Config.Labels "com.docker.compose'
    for container in $containers; do
        volume=$OPERATION/data/files-$container
        read -r created service replica < <(docker inspect -f "{{.Created}} {{$label.service\"}} {{$label.container-number\"}}" "$container")
        [ -n "$replica" ] || continue
        while IFS=$'\t' read -r source target; do
            [[ -f $source && $facts$'\n' == *$'\t'"$target"$'\t'"$source"$'\n'* && -n $(find -L "$source" -newermt "$created") ]] || continue
            mkdir -p "$volume${target%/*}" && touch "$volume$target" "$volume/.poise-shipped" || return
            DOCKER_OPTIONS+=(--mount "type=bind,\"source=${source//\"/\"\"}\",\"target=$volume${target//\"/\"\"}\",readonly")
        done < <(docker inspect -f '{{range .Mounts}}{{printf "%s\t%s\n" .Source .Destination}}{{end}}' "$container")
        [ ! -d "$volume" ] || adopt_volume "$service" "$replica" /.poise-files "$volume"
    done
}

# Docker Compose reuses a container without setting its policy again. A repeated adoption finds `no`, and adds nothing.
remember_restart_policies() { # project, container...
    mkdir -p "$STATE/restart-policies"
    docker inspect -f '{{.Id}} {{with .HostConfig.RestartPolicy}}{{or .Name "no"}}:{{.MaximumRetryCount}}{{end}}' "${@:2}" |
        sed '/ no:/d; s/:0$//' >>"$STATE/restart-policies/$1"
    sync "$STATE/restart-policies/$1"
}

restore_restart_policies() { # project
    local container policy
    [ -f "$STATE/restart-policies/$1" ] || return 0
    while read -r container policy; do
        ! docker inspect "$container" >/dev/null 2>&1 || docker update --restart="$policy" "$container" >/dev/null
    done <"$STATE/restart-policies/$1"
    rm "$STATE/restart-policies/$1"
}

# anonymous_volumes PROJECT: SERVICE, REPLICA, TARGET and the folder of each, with tabs between them.
anonymous_volumes() {
    local label='index $.Config.Labels "com.docker.compose'
    # shellcheck disable=SC2046 # several words
    docker inspect -f "{{range .Mounts}}{{if and (eq .Type \"volume\") (eq ($label.oneoff\") \"False\")}}{{printf \"%s\\t%s\\t%s\\t%s\\t%s\\n\" .Name ($label.service\") ($label.container-number\") .Destination .Source}}{{end}}{{end}}" $(containers_of "$1") |
        sed -nE 's/^[0-9a-f]{64}\t//p'
}

# A database that is mounted as a single file has its journal in the container, where an adoption would leave it.
check_journals() { # project
    local container source target suffix
    # shellcheck disable=SC2046 # several words
    docker inspect -f '{{range .Mounts}}{{if .RW}}{{printf "%s\t%s\t%s\n" (slice $.Name 1) .Source .Destination}}{{end}}{{end}}' $(containers_of "$1") |
        while IFS=$'\t' read -r container source target; do
            [ -f "$source" ] || continue
            for suffix in "${JOURNALS[@]}"; do
                [ "$(docker cp "$container:$target$suffix" - 2>/dev/null | tar -xO 2>/dev/null | head -c 8 | tr -d '\0' | wc -c)" != 0 ] || continue
                die "$container has stopped with writes in $target$suffix, which $source lacks. Have it close its database first, or mount the folder around the file"
            done
        done
}

return_anonymous_volumes() { # project, mark as for return_folders
    local service replica target source volume
    while IFS=$'\t' read -r service replica target source; do
        volume=$(ask successor "$service"$'\t'"$replica"$'\t'"$target"$'\t'"$1") || die "$unknown"
        return_volume "$volume" "$source" "${2:-}"
    done < <(anonymous_volumes "$1")
}

# Once the containers may have run, the cluster's data is older than theirs.
give_back() { # project, mark as for return_folders
    local path options=()
    is_done return || { return_data "$@"; mark_done return; }
    restore_restart_policies "$1"
    for path in "${files[@]}"; do options+=(-f "$path"); done
    # The folder itself may have been replaced.
    cd "$place" && docker compose -p "$1" "${options[@]}" up -d || return
    say "Docker Compose runs $1 again. The cluster may still have earlier states of its data: see poise volumes."
}

# The data must be on this device before Docker Compose starts the containers with it. All steps can be repeated.
return_data() { # project, mark as for return_folders
    local here apps app node elsewhere volume log path
    local unknown="planner doesn't say where the data of $1 is: see poise doctor. Then run: poise adopt --back $1"
    here=$(setting POISE_NAME)
    apps=$(ask apps "$1") || die "$unknown"
    if [ -n "$apps" ]; then
        while read -r app node; do
            # It may have moved with its group.
            [ "${node:-$here}" = "$here" ] || node=$(ask app "$app" </dev/null | cut -d' ' -f2)
            # The data of an app that doesn't run, or can't move live, is copied below.
            [ "${node:-$here}" = "$here" ] || as_operator move "$app" "$here" 2>&1 </dev/null | sed -u 's/^Error: //' >&2 ||
                note "The data of $app is copied instead"
        done <<<"$apps"
        # shellcheck disable=SC2046 # several words
        stop_apps $(cut -d' ' -f1 <<<"$apps") || die "the apps of $1 have not stopped: run poise adopt --back $1"
    fi
    elsewhere=$(ask elsewhere "$1") || die "$unknown"
    [ -z "$elsewhere" ] || while read -r volume; do
        as_operator volumes move "$volume" "$here" </dev/null || die "$1 stays stopped, because its data is not here: see above. Then run this again"
    done <<<"$elsewhere"
    return_folders "$@"
    return_anonymous_volumes "$@"
    [ -z "$apps" ] || as_operator remove --project "$1" </dev/null
    # Otherwise a later `poise up` would go on with them, and not with the folders.
    for volume in "${RETURNED[@]}"; do
        [[ $volume != poise-image-* ]] || continue
        log=$(as_operator volumes remove --yes --on "$here" "$volume" 2>&1 </dev/null) || say "The volume $volume stays: ${log##*$'\n'}"
    done
    release_volumes "$1"
    # Files that wait for an app's next start would replace the newer ones of a later adoption.
    path=$(setting POISE_DOCKER_ROOT)
    rm -rf "${path:-/var/lib/docker}/poise-backups/restored-files/"*".$1"
    rm -rf "$STATE/projects/$1" "$STATE/fetched/$1"
}

# Otherwise the site would list the project's volumes as unused, and offer to remove them.
release_volumes() { # project
    local volume folder log
    # shellcheck disable=SC2046 # several words
    docker inspect -f '{{range .Mounts}}{{if .Name}}{{println .Name .Source}}{{end}}{{end}}' $(containers_of "$1") | sort -u |
        while read -r volume folder; do
            [ -n "$volume" ] || continue
            if log=$(as_operator volumes remove --keep-files --yes --on "$(setting POISE_NAME)" "$volume" 2>&1 </dev/null); then
                : >"${folder%/*}/poise-given-back"
            # The site doesn't list a volume as unused that it doesn't know, or that another app uses.
            elif [[ $log != *"there is no volume"* && $log != *" uses "* ]]; then
                say "Warning: poise volumes may list $volume as unused. Don't remove it: it has the data of $1. The cause: ${log##*$'\n'}"
            fi
        done
}
