# shellcheck shell=bash
# poise exec: by Docker on this device, and through SSH on another one.

command_exec() {
    local in_docker=-i in_ssh=-T found app node address
    [ $# -gt 1 ] || die "use: poise exec APP COMMAND…, for example: poise exec db sh"
    found=$(ask app "$1"); shift
    read -r app node address <<<"$found"
    [ -n "$node" ] || die "$app doesn't run: poise explain $app says why"
    if [ -t 0 ] && [ -t 1 ]; then in_docker=-it in_ssh=-t; fi
    if [ "$node" = "$(setting POISE_NAME)" ]; then exec docker exec "$in_docker" "poise-app-$app" "$@"; fi
    command -v ssh >/dev/null || die "$app runs on $node, and this device has no ssh: install openssh-client, or run the command on $node"
    [ -n "$address" ] || die "this device doesn't know the address of $node: see poise nodes"
    set -- ssh "$in_ssh" -o StrictHostKeyChecking=accept-new "$address" "$(quoted /usr/local/bin/poise exec "$app" "$@")"
    # With the keys and settings of the user who has called sudo.
    if [ -n "${SUDO_USER:-}" ]; then exec sudo -u "$SUDO_USER" -- "$@"; fi
    exec "$@"
}
