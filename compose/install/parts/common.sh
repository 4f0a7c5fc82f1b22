# shellcheck shell=bash
# shellcheck disable=SC2015,SC2034,SC2153 # Other parts set and use some variables; `A && B || die` is meant so.
# Functions that the installer and the steps of `poise` on the host share.

# Docker searches CRIU in the same order.
export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin${PATH:+:$PATH}
# The output of programs is read, and must not be in the user's language.
export LC_ALL=C
SETTINGS=/etc/poise                     # .env, device.yaml, settings.env, operator/
STATE=/var/lib/poise-install            # what the installer has changed, and the .run file for the next device
LIBRARY=/usr/local/lib/poise            # programs
SERVICES=(monitor gossip consensus planner migrator)
SHUTDOWN_UNIT=/etc/systemd/system/poise-shutdown.service
MOUNT_ORDER=/etc/systemd/system/mount.d/poise.conf
# NetworkManager reads its files in the order of their names, and a later one can replace the list.
UNMANAGED_LINKS=/etc/NetworkManager/conf.d/zz-poise.conf
PACKAGE_LOCK_SECONDS=900

die() { printf '%s: %s\n' "${PROGRAM:-poise}" "$*" >&2; exit 1; }
say() { printf '%s\n' "$*"; }
note() { printf '… %s\n' "$*" >&2; }

# write_file PATH [MODE]: replaces the file by the standard input, at once and durably. Without MODE it keeps its mode. After a
# power cut the file is either the old one or the new one.
write_file() {
    local new mode=${2:-}
    new=$(mktemp "$1.XXXXXX") || return
    [ -n "$mode" ] || mode=$(stat -c %a "$1" 2>/dev/null) || mode=644
    # The boot partition of a Raspberry Pi has no modes.
    cat >"$new" && { chmod "$mode" "$new" 2>/dev/null || true; } && sync "$new" && mv "$new" "$1" && sync "$(dirname "$1")" ||
        { rm -f "$new"; return 1; }
}

# copy_file SOURCE TARGET MODE: the same, with a copy of a file.
copy_file() { write_file "$2" "$3" <"$1"; }

# confirm QUESTION: asks on the terminal, because the standard input may be a script (curl … | sudo sh). `ssh attic sudo …` has no
# terminal, but forwards the standard input. With YES it doesn't ask.
confirm() {
    local answer from=/dev/tty
    [ -z "${YES:-}" ] || return 0
    { : </dev/tty; } 2>/dev/null || from=/dev/stdin
    printf '%s [Y/n] ' "$1" >&2
    if ! read -r answer <$from; then
        die "there is nobody to answer: add --yes at the end of the line. A join command then ends with: | sudo sh -s -- --yes"
    fi
    case $answer in '' | [yY] | [yY][eE][sS]) ;; *) return 1 ;; esac
}

# retry_while_locked COMMAND...: runs apt-get or dpkg, and waits while another program has one of their locks. dpkg
# never waits by itself, and apt's DPkg::Lock::Timeout doesn't cover the locks of its lists and downloads.
retry_while_locked() {
    local errors status waited pause=3
    errors=$(mktemp) || return
    for ((waited = 0; waited < PACKAGE_LOCK_SECONDS; waited += pause)); do
        status=0
        "$@" 2>"$errors" || status=$?
        [ $status != 0 ] || break
        grep -qE '^E: Could not get lock|^dpkg: error: .* locked by ' "$errors" || break
        [ $waited != 0 ] || note "Waiting for another program that manages packages"
        sleep $pause
    done
    cat "$errors" >&2
    rm -f "$errors"
    return $status
}

version_at_least() { [ "$(printf '%s\n%s\n' "$2" "$1" | sort -V | head -n 1)" = "$2" ]; }

# setting KEY: its value in /etc/poise/.env.
setting() {
    local value
    value=$(sed -n "s/^$1=//p" "$SETTINGS/.env" 2>/dev/null | tail -n 1)
    value=${value#\'}
    printf '%s' "${value%\'}"
}

# A witness has no migrator. The installer has the setting in a variable, until it has written it.
is_witness() { [ "${POISE_WITNESS:-$(setting POISE_WITNESS)}" = yes ]; }
! is_witness || unset 'SERVICES[4]'

# change_setting KEY VALUE: leaves all other lines of .env as they are.
change_setting() {
    local value=$2
    [[ $value != *[$'\n\'']* ]] || die "$1 can't contain a quote or a line break"
    [[ $value =~ ^[A-Za-z0-9_.,:/=@+-]*$ ]] || value="'$value'"
    { grep -v "^$1=" "$SETTINGS/.env" 2>/dev/null || true; printf '%s=%s\n' "$1" "$value"; } | write_file "$SETTINGS/.env" 600
}

# Names of devices and sites.
NAME_RULE="1 to 63 of a-z, 0-9 and hyphens, with no hyphen at either end"
is_name() { [[ $1 =~ ^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$ ]]; }

compose() { docker compose --project-directory "$SETTINGS" -f "$SETTINGS/device.yaml" "$@"; }

# service SERVICE ARGUMENT...: runs a command of a running service.
service() {
    local name=$1; shift
    docker exec "poise-$name" "$name" "$@"
}

state_of() { docker inspect -f '{{if .State.Running}}{{with .State.Health}}{{.Status}}{{end}}{{end}}' "poise-$1" 2>/dev/null || true; }

# For a container that runs one command of planner. monitor measures services by the label, and the running planner has the image's.
COMMAND_CONTAINER=(--rm --label "poise.service=poise-command-$$" --log-driver none --network none --userns host)
for name in "${SERVICES[@]}"; do COMMAND_CONTAINER+=(-v "poise_$name-socket:/run/poise/$name:ro"); done

# own_planner ARGUMENT...: runs a command of the planner that belongs to these scripts, also if the service has another version or has ended.
own_planner() {
    local image=poise/planner:$VERSION now
    now=$(docker inspect -f '{{.State.Status}} {{.Config.Image}}' poise-planner 2>/dev/null) || return 125
    [ "${now#* }" = "$image" ] || docker image inspect "$image" >/dev/null 2>&1 || image=${now#* }
    if [ "$now" = "running $image" ]; then
        docker exec -i poise-planner planner "$@"
    else
        docker run -i "${COMMAND_CONTAINER[@]}" "$image" "$@"
    fi
}

# ask QUESTION [NAME]: the answer is a list of lines, or the exit status. AnswerCommand.swift has the questions.
ask() { own_planner answer -- "$@" </dev/null; }

# this_device is member | present
this_device() { ask "$2" "$(setting POISE_NAME)" 2>/dev/null; }

# device_addresses: this device's own addresses, without those of containers; the one of the usual route first.
device_addresses() {
    {
        { ip -4 -o route get 192.0.2.1 2>/dev/null || true; } | sed -n 's/.* src \([0-9.]*\).*/\1/p'
        ip -4 -o address show scope global | awk '$2 !~ /^(docker|br-|veth|virbr|poise|po[0-9a-f]+$|(wg|vx)-poise)/ { sub(/\/.*/, "", $4); print $4 }'
    } | awk '!seen[$0]++'
}

has_firewalld() { command -v firewall-cmd >/dev/null && [ "$(firewall-cmd --state 2>&1)" = running ]; }
has_ufw() { command -v ufw >/dev/null && [[ $(ufw status 2>/dev/null) == *"Status: active"* ]]; }
own_interface() { ip -4 -o address show to "$(device_addresses | head -n 1)" | awk '{ print $2; exit }'; }

# ufw_allows PORT [PROTOCOL]: also as one of several ports, or of a range.
ufw_allows() {
    ufw status | awk -v port="$1" -v protocol="${2:-tcp}" '
        $2 == "ALLOW" && ($1 == "Anywhere" || $1 ~ "^[0-9,:]+(/" protocol ")?$") {
            if ($1 == "Anywhere") found = 1
            count = split($1, part, /[,\/]/)
            for (i = 1; i <= count; i++) { split(part[i] ":" part[i], range, ":"); if (port >= range[1] + 0 && port <= range[2] + 0 && range[1] ~ /^[0-9]/) found = 1 }
        }
        END { exit !found }'
}

# remember CHANGE [WORDS]: notes a change before it is made, so that `poise uninstall` can undo it.
remember() {
    grep -qxF -- "$*" "$STATE/changes" 2>/dev/null ||
        { cat "$STATE/changes" 2>/dev/null || true; printf '%s\n' "$*"; } | write_file "$STATE/changes" 600
}
remembered() { sed -n "s/^$1 \{0,1\}//p" "$STATE/changes" 2>/dev/null; }
