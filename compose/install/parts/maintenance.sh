# shellcheck shell=bash
# shellcheck disable=SC2015,SC2034,SC2153 # Other parts set and use some variables; `A && B || die` is meant so.
# The steps with which the cluster updates and restarts this device. HostChores.swift starts them.

# Packages whose update ends containers, or needs a restart. They are installed only while the device is drained.
DISRUPTIVE='^(docker|containerd|runc|criu|linux-(image|headers|kbuild|modules)|raspberrypi-kernel|raspi-firmware|rpi-eeprom)'

# maintain STEP NAME ARGUMENT: NAME tells this chore from earlier ones.
maintain() {
    local result
    case ${1:-}:$# in system:3 | restart:3 | upgrade:3) ;; *) die "the cluster runs this by itself: use poise reboot or poise upgrade" ;; esac
    # As a unit it outlives Docker, and the container that has started it.
    if [ -d /run/systemd/system ] && [ -z "${POISE_IN_UNIT:-}" ]; then
        systemd-run --quiet --collect --unit "poise-chore-$2" --setenv POISE_IN_UNIT=yes bash "$HERE/host" maintain "$@"
        return
    fi
    unset POISE_IN_UNIT
    export HOME=/root
    mkdir -p "$STATE"
    result=$("maintain_$1" "$3" 2>"$STATE/chore.log" </dev/null) || { fail_chore "$2"; return; }
    say "$2 done $result" | write_file "$STATE/chore" 644
    [ "$1" != restart ] || restart_device 2>>"$STATE/chore.log" || fail_chore "$2"
}

fail_chore() { say "$1 failed $(tail -n 4 "$STATE/chore.log" | tr '\n' ' ' | cut -c1-700)" | write_file "$STATE/chore" 644; }

restart_device() { if [ -d /run/systemd/system ]; then systemctl reboot; else reboot; fi; }

maintain_upgrade() { sh "$1" --yes >&2; }

# apt_quietly ARGUMENT...: asks nothing, keeps the owner's settings, removes nothing, and restarts no service of another package.
apt_quietly() {
    DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 retry_while_locked apt-get -q -y --no-remove \
        -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold "$@"
}

# packages_of ARGUMENT...: those that apt would install.
packages_of() { apt_quietly --simulate "$@" | awk '$1 == "Inst" { print $2 }'; }

# Prints `restart` if the device must be drained for the rest.
maintain_system() {
    local all harmless
    command -v apt-get >/dev/null || { echo "it has no apt: set POISE_MAINTENANCE=ordered there" >&2; return 1; }
    # A power cut may have interrupted the last update.
    DEBIAN_FRONTEND=noninteractive retry_while_locked dpkg --force-confdef --force-confold --configure -a >&2 || return
    # Without the internet there is nothing to install, and that is no failure.
    retry_while_locked apt-get -q update >&2 || true
    all=$(packages_of upgrade --with-new-pkgs) || return
    mapfile -t harmless < <(grep -vE "$DISRUPTIVE|^$" <<<"$all")
    if [ ${#harmless[@]} -gt 0 ] && ! grep -qE "$DISRUPTIVE" <<<"$(packages_of install --only-upgrade "${harmless[@]}")"; then
        apt_quietly install --only-upgrade "${harmless[@]}" >&2 || return
    fi
    if grep -qE "$DISRUPTIVE" <<<"$all" || [ -e /run/reboot-required ] || has_newer_kernel; then say restart; fi
}

# Whether a kernel of the running flavour was installed since the start. Raspberry Pi OS has one flavour for each model, and doesn't write
# /run/reboot-required.
has_newer_kernel() {
    local flavour
    flavour=$(uname -r | sed -E 's/^[0-9.]+(\+[a-z0-9]+)?(-[0-9]+)?-//')
    [ -n "$(find /boot -maxdepth 1 -name "vmlinuz-*[0-9t]-$flavour" -newerct "@$(awk '$1 == "btime" { print $2 }' /proc/stat)" 2>/dev/null)" ]
}

maintain_restart() { [ "$1" != updates ] || apt_quietly upgrade --with-new-pkgs >&2; }
