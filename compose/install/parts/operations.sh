# shellcheck shell=bash
# Work on this device's files that outlasts its command and a power cut: see docs/decisions/0083-operations.md.
#
# An operation has a container, which Docker starts again until the work has ended, and a folder:
#   title          what the user has typed
#   out, err       its output
#   status         its exit status, once it has ended
#   data/order     the variables and the call
#   data/scratch   a link to a file elsewhere, which is removed at the end
#   data/…         the marks of finished steps, and files of its own

OPERATIONS=$STATE/operations
OPERATION_ATTEMPTS=5
# How long a resumed operation waits for the services.
RESUMPTION_SECONDS=900
SCRATCH=''
INTERRUPTED_AT=''

# operate SUBJECT VARIABLES FUNCTION [ARGUMENT...]: has the device call the function with these variables and with the
# standard input, and watches that. A subject has one operation at a time. SCRATCH can name a file that it takes over.
operate() {
    local image
    OPERATION=$(folder_of_operation "$1")
    image=$(image_of planner) || exit
    install -d -m 700 "$OPERATIONS"
    mkdir "$OPERATION" 2>/dev/null || die "the same command has just been typed elsewhere: run this again to watch it"
    trap cancel_operation INT
    mkdir "$OPERATION/data"
    [ -z "${SCRATCH:-}" ] || ln -s "$(readlink -f "$SCRATCH")" "$OPERATION/data/scratch"
    SCRATCH=
    say "$TYPED" >"$OPERATION/title"
    : >"$OPERATION/err"
    # One file keeps the order of the lines.
    if [ /dev/stdout -ef /dev/stderr ]; then ln -s err "$OPERATION/out"; else : >"$OPERATION/out"; fi
    cat >"$OPERATION/data/input"
    print_order "${@:2}" >"$OPERATION/data/order"
    sync -f "$OPERATION"
    docker run -d --name "poise-operation-${OPERATION##*/}" --label poise.service=operation --restart always \
        --no-healthcheck --log-driver none --privileged --user 0 --userns host --pid host --network none \
        --entrypoint nsenter "$image" --target 1 --mount --uts --ipc --net \
        env -i /usr/local/bin/poise maintain operation "${OPERATION##*/}" >/dev/null ||
        { remove_operation; die "Docker can't start a container for this: see poise doctor"; }
    sync -f "$(docker info -f '{{.DockerRootDir}}')"
    watch_operation
}

folder_of_operation() { printf '%s/%.12s' "$OPERATIONS" "$(sha256sum <<<"$1")"; } # subject

print_order() { # variables, function, argument...
    local variables=(-e "POISE_OPERATION=$(cat /proc/sys/kernel/random/uuid)")
    [[ ! -t 2 || ${TERM:-} == dumb ]] || variables+=(-e POISE_TERMINAL=yes)
    say ". \"\$HERE/parts/$SCRIPT.sh\""
    # Docker Compose reads the user's environment.
    # shellcheck disable=SC2046,SC2086 # several words
    declare -p VERB PROJECT $1 $(compgen -e | grep -vxE 'BASHOPTS|SHELLOPTS|E?UID|PPID|TMPDIR')
    say "COMMAND_CONTAINER+=(--label poise.operation=${OPERATION##*/} ${variables[*]})"
    say "cd $(quoted "$PWD") 2>/dev/null || true"
    quoted "${@:2}"
}

# rejoin_operation SUBJECT: if one is under way, watches it and ends the program. Call it before any question.
rejoin_operation() {
    OPERATION=$(folder_of_operation "$1")
    [ -d "$OPERATION" ] || return 0
    is_under_way || { remove_operation; return; }
    [ "$(cat "$OPERATION/title")" = "$TYPED" ] ||
        die "\`$(cat "$OPERATION/title")\` is under way: type that to watch it, or to cancel it with Ctrl-C"
    note "This is under way already"
    trap cancel_operation INT
    watch_operation
    exit
}

# While Docker doesn't answer, it may still start the container again. It doesn't after `docker stop` or `docker kill`.
is_under_way() {
    local found
    [[ -d $OPERATION && ! -e $OPERATION/status ]] || return
    found=$(docker ps -a --format '{{.State}}' --filter "name=poise-operation-${OPERATION##*/}" 2>/dev/null) || return 0
    [[ -n $found && $found != exited && $found != dead ]]
}

await_operation() {
    while is_under_way; do
        for _ in {1..50}; do
            if [ -e "$OPERATION/status" ] || ! kill -0 $$ 2>/dev/null; then return 0; fi
            sleep 0.2
        done
    done
}

watch_operation() {
    local waiter status followers=()
    await_operation &
    waiter=$!
    tail -c +1 -f -s 0.2 --pid $waiter "$OPERATION/err" >&2 &
    followers+=($!)
    [ -L "$OPERATION/out" ] || { tail -c +1 -f -s 0.2 --pid $waiter "$OPERATION/out" & followers+=($!); }
    wait $waiter "${followers[@]}" || true
    trap - INT
    status=$(cat "$OPERATION/status" 2>/dev/null) || { remove_operation; die "somebody has cancelled this: run it again"; }
    : >"$OPERATION/seen"
    return "$status"
}

remove_steps() { docker ps -aq --filter "label=poise.operation=${OPERATION##*/}" | xargs -r docker rm -f >/dev/null 2>&1 || true; }

remove_data_folder() {
    [ ! -L "$OPERATION/data/scratch" ] || rm -f "$(readlink "$OPERATION/data/scratch")"
    rm -rf "$OPERATION/data"
}

remove_operation() {
    docker rm -fv "poise-operation-${OPERATION##*/}" >/dev/null 2>&1 || true
    # It may be removing itself, and its name must be free.
    for _ in {1..100}; do docker inspect "poise-operation-${OPERATION##*/}" >/dev/null 2>&1 || break; sleep 0.3; done
    remove_steps
    remove_data_folder
    rm -rf "$OPERATION"
}

cancel_operation() {
    local interrupted=130
    remove_operation
    note "Cancelled. The cluster finishes what it was told to do already: see poise ps. You can run this again"
    exit $interrupted
}

# report_operations: adds those to doctor's FOUND that have failed while nobody watched.
report_operations() {
    local status
    for OPERATION in "$OPERATIONS"/*; do
        status=$(cat "$OPERATION/status" 2>/dev/null) || continue
        [[ $status != 0 && ! -e $OPERATION/seen ]] || continue
        FOUND+=("\`$(cat "$OPERATION/title")\` has failed: $(tail -n 1 "$OPERATION/err" | sed 's/.*poise: //')"
            "read $OPERATION/err, and run it again. To drop this message, remove that folder")
    done
}

# What follows runs in the operation's container.

is_done() { [ -e "$OPERATION/data/done-$1" ]; }
mark_done() { write_file "$OPERATION/data/done-$1" </dev/null; }

services_answer() { ask placement >/dev/null 2>&1 && { is_witness || ask complaints migrator >/dev/null 2>&1; }; }

# Sets INTERRUPTED_AT, in seconds since 1970, unless this is the first attempt.
prepare_attempt() {
    local attempt
    for ((attempt = 1; attempt <= OPERATION_ATTEMPTS; attempt++)); do is_done "attempt-$attempt" || break; done
    [ $attempt -le $OPERATION_ATTEMPTS ] || die "it was interrupted $OPERATION_ATTEMPTS times: see poise doctor"
    mark_done "attempt-$attempt"
    [ $attempt != 1 ] || return 0
    # shellcheck disable=SC2034 # The operation's function reads it.
    INTERRUPTED_AT=$(stat -c %Y "$OPERATION/err")
    note "Resuming after an interruption"
    until services_answer && ask heard "$(setting POISE_NAME)" 2>/dev/null; do
        [ $SECONDS -lt $RESUMPTION_SECONDS ] || die "the services have not come back after an interruption: see poise doctor"
        remove_steps
        sleep 2
    done
    remove_steps
}

run_operation() { # ID
    local status
    OPERATION=$OPERATIONS/$1
    if [[ -e $OPERATION/data/order && ! -e $OPERATION/status ]]; then
        set +e
        # shellcheck source=/dev/null
        (set -e; prepare_attempt; . "$OPERATION/data/order") <"$OPERATION/data/input" >>"$OPERATION/out" 2>>"$OPERATION/err"
        status=$?
        # A shutdown makes steps fail, too.
        [ $status = 0 ] || is_done "attempt-$OPERATION_ATTEMPTS" || services_answer || exit 1
        # First, because the disk may be full, and because the order must never run again.
        remove_data_folder
        say $status | write_file "$OPERATION/status"
    fi
    find "$OPERATIONS" -mindepth 1 -maxdepth 1 -mtime +30 -exec test -e {}/status \; -exec rm -rf {} \;
    docker rm -fv "poise-operation-$1"
}
