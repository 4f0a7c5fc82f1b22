# shellcheck shell=bash
# shellcheck disable=SC2034 # run_command reads DOCKER_OPTIONS.
# What `poise exec` and `cp` need of the host.

# SSH is the way to another device if this one has no key to sign with, or if that one has an older Poise.
command_exec() {
    local terminal=-T found app node address
    if [ $# -lt 2 ] || [[ $1 == -* ]]; then run_command "$@"; return; fi
    found=$(ask app "$1")
    read -r app node address <<<"$found"
    if [ -z "$address" ] || [ "$node" = "$(setting POISE_NAME)" ] || { has_key && ask current "$node"; } || ! command -v ssh >/dev/null; then
        run_command "$@"
        return
    fi
    if [ -t 0 ] && [ -t 1 ]; then terminal=-t; fi
    set -- ssh "$terminal" -o StrictHostKeyChecking=accept-new "$address" "$(quoted /usr/local/bin/poise exec "$app" "${@:2}")"
    # With the keys and settings of the user who has called sudo.
    if [ -n "${SUDO_USER:-}" ]; then exec sudo -u "$SUDO_USER" -- "$@"; fi
    exec "$@"
}

command_cp() {
    DOCKER_OPTIONS=(--mount "type=bind,source=/,target=/host" --workdir "/host$(pwd -P)" -e POISE_HOST_ROOT=/host)
    run_command "$@"
}
