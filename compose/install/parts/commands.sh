# shellcheck shell=bash
# shellcheck disable=SC2034 # Other parts use some variables.
# Finds a command in commands.txt, shows its help from help.txt, and runs it where it has what it needs. `make reference` writes both files.

# find_command WORD: sets VERB, TARGET (a service and its command), NEEDS and SCRIPT, or ends with a suggestion.
find_command() {
    local aliases
    while IFS='|' read -r VERB aliases TARGET NEEDS SCRIPT _; do
        [[ $VERB == \#* || $1 == *" "* || " $VERB ${aliases:-$VERB} " != *" $1 "* ]] || return 0
    done <"$HERE/parts/commands.txt"
    refuse "$1"
    aliases=$(closest_commands "${1:0:40}")
    fail "there is no command $(printf %q "${1:0:40}"): ${aliases:+did you mean $aliases? }poise help lists them"
}

needs() { [[ " $NEEDS " == *" $1 "* ]]; }

# Those that the fewest wrong, missing or swapped letters lead to, or that people know under this word from other programs.
closest_commands() {
    WORD=${1,,} awk -F'|' '
        function least(a, b) { return a < b ? a : b }
        function distance(a, b,    i, j, d) {
            for (i = 0; i <= length(a); i++) for (j = 0; j <= length(b); j++) {
                if (i * j == 0) { d[i, j] = i + j; continue }
                d[i, j] = least(least(d[i - 1, j], d[i, j - 1]) + 1, d[i - 1, j - 1] + (substr(a, i, 1) != substr(b, j, 1)))
                if (i > 1 && j > 1 && substr(a, i - 1, 2) == substr(b, j, 1) substr(b, j - 1, 1)) d[i, j] = least(d[i, j], d[i - 2, j - 2] + 1)
            }
            return d[length(a), length(b)]
        }
        BEGIN { word = ENVIRON["WORD"]; best = length(word) < 5 ? 1 : 2 }
        /^[a-z]/ {
            far = index(" " $6 " ", " " word " ") ? 0 : length(word) > 2 && index($1, word) == 1 ? 1 : distance(word, $1)
            if (far < best) { best = far; found = "" }
            if (far == best && word != "") found = found (found == "" ? "" : " or ") $1
        }
        END { print found }' "$HERE/parts/commands.txt"
}

# help_of TOPIC: fails if there is none. The topic `poise` is the first screen, and `--all` lists all commands.
help_of() { TOPIC="== $1" awk '/^== / { on = $0 == ENVIRON["TOPIC"]; found += on; next } on; END { exit !found }' "$HERE/parts/help.txt"; }

# refuse WORDS: ends the program if this command or flag of Docker Compose makes no sense in a cluster.
refuse() {
    local reason
    ! reason=$(help_of "refused $1") || fail "$1 is not possible: $reason"
}

# app_position ARGUMENT...: of `exec` and `run`, counted from 1. What follows the app is for the app.
app_position() {
    local position=1
    while [[ ${!position:-} == -?* && ${!position} != -- ]]; do
        case ${!position} in
        -[eluvw] | --env | --label | --user | --volume | --workdir | --entrypoint | --index | --cap-add | --cap-drop | --operator-key)
            position=$((position + 2)) ;;
        *) position=$((position + 1)) ;;
        esac
    done
    echo $position
}

# check_words ARGUMENT...: finds the command. It ends the program if it has shown help, or a flag is refused.
check_words() {
    local word previous='' asked='' own
    case $1 in help | --help | -h) asked=yes; shift ;; esac
    case $asked:${1:-help} in
    yes:help | yes:--help | yes:-h) help_of poise; exit ;;
    yes:--all) help_of --all; exit ;;
    esac
    find_command "$1"
    own=("${@:2}")
    ! needs command || own=("${@:2:$(app_position "${@:2}")-1}")
    for word in "${own[@]}"; do
        case $word in
        --help | -h) asked=yes ;;
        # After a project of `poise --host` the user's own words follow.
        --) [ "${own[0]}" = --resolved ] || break ;;
        --pull=*) refuse "$VERB ${word/=/ }" ;;
        -*) refuse "$VERB ${word%%=*}" ;;
        *) [ "$previous" != --pull ] || refuse "$VERB --pull $word" ;;
        esac
        previous=$word
    done
    [ -z "$asked" ] || { help_of "$VERB ${2:-}" || help_of "$VERB"; exit; }
}

# json TEXT: the text as a JSON string.
json() {
    local text=${1//\\/\\\\}
    text=${text//\"/\\\"}
    printf '"%s"' "${text//[[:cntrl:]]/ }"
}

has_key() { [ -e "$SETTINGS/operator/key" ]; }
need_key() {
    local peer
    ! has_key || return 0
    # planner says what is wrong with a key that the user has named.
    [[ ${ALL_ARGUMENTS:-} != *" --operator-key"* ]] || return 0
    peer=$(setting POISE_PEERS)
    peer=${peer%%,*}
    die "the operator's key is on another device of this cluster (poise operator list). Run this there, or from here: poise --host ${peer:-DEVICE} …"
}

need_service() {
    [ "$(docker inspect -f '{{.State.Status}}' "poise-$1" 2>/dev/null)" = running ] ||
        die "the service $1 doesn't run on this device: poise doctor says what to do"
}

# planner_run DOCKER_OPTION... -- ARGUMENT...: runs a command of planner in a container of its own, which has the operator's key. So
# the running service needs no key.
planner_run() {
    local options=() image
    while [ "$1" != -- ]; do options+=("$1"); shift; done
    shift
    image=$(image_of planner) || exit
    [ ! -t 0 ] || [ ! -t 1 ] || options+=(-t)
    docker run -i "${COMMAND_CONTAINER[@]}" --name "poise-command-$$-$RANDOM" --user 0:7700 -v "$SETTINGS/operator:/etc/poise/operator:ro" \
        -e POISE_COMMAND="$VERB" -e POISE_PROJECT="$PROJECT" -e POISE_PROTECT="$(setting POISE_PROTECT)" \
        -e POISE_TIME_ZONE="$(readlink /etc/localtime | sed 's,.*zoneinfo/,,')" "${options[@]}" "$image" "$@"
}

as_operator() { need_key; planner_run -- "$@"; }

# run_command ARGUMENT...: runs the command that the user has typed. With DOCKER_OPTIONS it gets a container of its own.
DOCKER_OPTIONS=()
run_command() {
    local target options=(-i -e POISE_COMMAND="$VERB" -e POISE_PROJECT="$PROJECT")
    read -ra target <<<"$TARGET"
    ! needs key || need_key
    if needs key || { needs key-if-there && has_key; } || [ ${#DOCKER_OPTIONS[@]} -gt 0 ]; then
        planner_run "${DOCKER_OPTIONS[@]}" -- "${target[@]:1}" "$@"
        return
    fi
    need_service "${target[0]}"
    [ ! -t 0 ] || [ ! -t 1 ] || options+=(-t)
    docker exec "${options[@]}" "poise-${target[0]}" "${target[@]}" "$@"
}
