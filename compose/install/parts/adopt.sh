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
    local project='' back='' word containers place files name=com.docker.compose.project rest=()
    for word; do
        case $word in
        --back) back=yes ;;
        --yes) YES=yes ;;
        -*) rest+=("$word") ;;
        *) project=$word ;;
        esac
    done
    [ -n "$project" ] || die "name a project of Docker Compose: $(docker compose ls -q | xargs) (poise adopt shop)"
    containers=$(containers_of "$project")
    [ -n "$containers" ] || die "Docker has no containers of the project $project: docker compose ls -a shows all projects"
    word=${containers%%$'\n'*}
    place=$(docker inspect -f "{{index .Config.Labels \"$name.working_dir\"}}" "$word")
    files=$(docker inspect -f "{{index .Config.Labels \"$name.config_files\"}}" "$word")
    cd "$place" || die "the project's folder $place is gone"
    IFS=, read -ra files <<<"$files"
    find_project "${files[@]}" -p "$project" "${rest[@]}"
    read_project
    if [ -n "$back" ]; then give_back "$project"; return; fi
    need_key
    say "This will be done:"
    say "  1. Stop the containers of $project: $(docker inspect -f '{{slice .Name 1}}' $containers | xargs). They stay, and so do their volumes."
    say "  2. Run the same services as apps of the site, first on this device, with the same volumes: poise up in $place"
    ! has_line "$(own_planner answer project "$folder" <<<"$document")" mounts ||
        say "     Folders in $folder are copied. What the apps change there from now on doesn't come back to these folders."
    say "To go back: poise adopt --back $project"
    confirm "Continue?" || return 1
    # Docker must not start them again with the device.
    # shellcheck disable=SC2086 # several words
    docker update --restart=no $containers >/dev/null && docker stop $containers >/dev/null
    if ! (run_project submit --resolved "$folder" "$folder" "$file" -- --on "$(setting POISE_NAME)" "${words[@]}" < <(print_project here)); then
        note "The site can't run all services: $project goes on as before"
        give_back "$project"
        return 1
    fi
}

# The volumes must be on this device before Docker Compose starts the containers with them.
give_back() { # project
    local apps app node
    apps=$(ask apps "$1")
    while read -r app node; do
        [ "$node" = "$(setting POISE_NAME)" ] || [ -z "$node" ] || as_operator move "$app" "$(setting POISE_NAME)" </dev/null
    done <<<"$apps"
    as_operator remove --project "$1" </dev/null || true
    local options=() path
    for path in "${files[@]}"; do options+=(-f "$path"); done
    docker compose -p "$1" "${options[@]}" up -d
}
