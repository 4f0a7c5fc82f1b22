# shellcheck shell=bash
# shellcheck disable=SC2015,SC2034,SC2153 # Other parts set and use some variables; `A && B || die` is meant so.
# Starts Poise's services, or replaces them by those of another version.

# What a service says is wrong.
complaints() {
    ask complaints "$1" 2>/dev/null | sed 's/^/  /' || true
    [ "$(state_of "$1")" = healthy ] || docker logs --tail 5 "poise-$1" 2>&1 | sed 's/^/  /'
}

start_services() {
    if [ -n "$(state_of planner)" ] && [ -n "$OLD" ]; then
        update_services "$OLD"
    else
        copy_file "$DEFINITION" "$SETTINGS/device.yaml" 644
        change_setting POISE_TAG "$VERSION"
        note "Starting the services"
        compose up -d >"$STATE/start.log" 2>&1 || die "Docker can't start the services: $(tail -n 3 "$STATE/start.log"). Then run this again"
    fi
}

# Replaces one service after the other. Apps don't depend on them, so they go on running. /etc/poise names the new version only when
# all its services work. Until then the kept installer, or `docker compose up -d` there, goes back.
update_services() { # version before
    local service before pinned tag
    for service in "${SERVICES[@]}"; do
        pinned=POISE_${service^^}_TAG
        tag=$(setting "$pinned")
        [ -z "$tag" ] || { hint "$service stays at $tag, because $SETTINGS/.env has $pinned"; continue; }
        before=$(state_of "$service")
        [ "$1" = "$VERSION" ] || note "Replacing $service $1 by $VERSION"
        POISE_TAG=$VERSION docker compose --project-directory "$SETTINGS" -f "$DEFINITION" up -d --no-deps "$service" \
            >"$STATE/start.log" 2>&1 || go_back "$1" "Docker can't start $service $VERSION: $(tail -n 3 "$STATE/start.log")"
        # A service that was ill before, for example because other devices are off, need not become healthy.
        [ "$before" = healthy ] || continue
        becomes_healthy "$service" || go_back "$1" "$service $VERSION doesn't work:
$(complaints "$service")"
    done
    copy_file "$DEFINITION" "$SETTINGS/device.yaml" 644
    change_setting POISE_TAG "$VERSION"
    compose up -d --remove-orphans >"$STATE/start.log" 2>&1 || die "Docker can't start the services: $(tail -n 3 "$STATE/start.log")"
    if [ "$1" != "$VERSION" ]; then
        for service in "${SERVICES[@]}" proxy; do docker image rm "poise/$service:$1" >/dev/null 2>&1 || true; done
    fi
    docker image prune --force --filter label=poise.service >/dev/null
}

becomes_healthy() {
    local i
    for i in $(seq 180); do
        [ "$(state_of "$1")" != healthy ] || return 0
        # Docker has started it again and again.
        [ "$(docker inspect -f '{{.RestartCount}}' "poise-$1")" -lt 3 ] || break
        sleep 1
    done
    return 1
}

go_back() { # version before, what is wrong
    local way="sudo docker run --rm --privileged --pid host --userns host -v /:/host poise/migrator:$1 runtime install
  sudo docker compose -f $SETTINGS/device.yaml up -d"
    [ "$1" = "$VERSION" ] && die "$2"
    [ ! -f "$STATE/poise-$1.run" ] || way="sudo $STATE/poise-$1.run"
    die "$2
Your apps go on running. To go back to version $1:
  $way"
}

wait_until_member() {
    local i
    for i in $(seq 180); do
        if this_device is member && this_device is present; then return 0; fi
        [ "$i" != 5 ] || note "Waiting until this device is a member of the cluster"
        sleep 1
    done
    say "The services run, but this device is not a member of the cluster yet:"
    complaints gossip
    complaints planner
    say "They go on trying. To see what is wrong later: poise doctor"
    return 1
}
