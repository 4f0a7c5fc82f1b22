# shellcheck shell=bash
# poise doctor --report: one text file about this device, for a bug report. It also works while Docker or a service
# doesn't, so each part may fail or hang without ending the report.

PART_SECONDS=90
DISK_TEST_MEGABYTES=32
DISK_TEST_SYNCS=100
RECENT=168h
# All other settings may contain a password, an invitation or a private path, so the report has only their names.
PUBLIC_SETTINGS='TAG|[A-Z]+_TAG|ELECTION|EXPECT|WITNESS|ISOLATION|ENCRYPTION|HOST_NETWORK|ACCEPT_MOVES|MAINTENANCE'

write_report() { # file, or - for standard output
    local file=${1:-poise-report-$(setting POISE_NAME)-$(date +%Y%m%d-%H%M%S).txt}
    if [ "$file" = - ]; then report_text | without_secrets; return; fi
    [ ! -e "$file" ] || die "$file exists already: choose another name, or remove it"
    [ -d "$(dirname -- "$file")" ] || die "there is no folder $(dirname -- "$file"): choose another path"
    [[ $file == /* ]] || file=./$file
    report_text | without_secrets | write_file "$file" 600 || die "$file can't be written: choose another folder"
    [ -z "${SUDO_UID:-}" ] || chown -h "$SUDO_UID:${SUDO_GID:-}" "$file" 2>/dev/null || true
    say "Wrote $file. It leaves out keys, and the settings and logs of apps. Read it before you share it."
}

report_text() (
    set +e +o pipefail
    docker_root=$(limited docker info -f '{{.DockerRootDir}}' 2>/dev/null)
    [ -d "$docker_root" ] || docker_root=/var/lib
    say "Report of Poise $VERSION on $(setting POISE_NAME), $(date -u '+%Y-%m-%d %H:%M UTC')"
    section "Hardware" describe_hardware
    section "Kernel and system" describe_kernel
    section "Docker and Poise" describe_docker
    section "Self-test" limited docker exec poise-migrator migrator preflight
    section "Speed of the disk" measure_disk "$docker_root"
    section "Speed of the ciphers" measure_ciphers
    section "Problems now" limited "$HERE/poise" doctor
    section "Cluster" limited "$HERE/poise" status
    section "Devices" limited "$HERE/poise" nodes
    section "Recent moves" newest_moves
    section "Recent events" newest_events
    section "Recent warnings of the services" service_warnings
    section "Recent errors of the kernel" kernel_errors
)

section() { # title, command...
    local output
    note "$1"
    output=$("${@:2}" 2>&1 </dev/null)
    printf '\n## %s\n\n%s\n' "$1" "${output:-none}"
}

limited() {
    timeout "$PART_SECONDS" "$@"
    [ $? != 124 ] || say "$1 has not answered within $PART_SECONDS s"
}

fact() { printf '%-18s %s\n' "$1" "${2:-unknown}"; }

first_file() { # path...
    local path
    for path; do [ ! -r "$path" ] || { tr -d '\0' <"$path"; return; }; done
}

cpu_fact() { sed -nE "s/^($1)[[:space:]]*: //p" /proc/cpuinfo | head -n 1; }

describe_hardware() {
    local heat link
    fact model "$(first_file /proc/device-tree/model /sys/class/dmi/id/product_name)"
    fact CPU "$(nproc) cores, $(uname -m), $(cpu_fact 'model name|CPU part')"
    fact "CPU features" "$(cpu_fact 'flags|Features')"
    fact memory "$(awk '/^(MemTotal|MemAvailable|SwapTotal):/ { printf "%s %d MB  ", $1, $2 / 1024 }' /proc/meminfo)"
    heat=$(first_file /sys/class/thermal/thermal_zone0/temp 2>/dev/null)
    fact temperature "${heat:+$((heat / 1000)) °C}"
    ! command -v vcgencmd >/dev/null || fact throttling "$(limited vcgencmd get_throttled)"
    link=$(own_interface)
    fact "network link" "$link, $(first_file "/sys/class/net/$link/speed" 2>/dev/null || echo unknown) Mbit/s"
}

describe_kernel() {
    local cgroups=1
    [ ! -e /sys/fs/cgroup/cgroup.controllers ] || cgroups=2
    fact system "$(sed -n 's/^PRETTY_NAME=//p' /etc/os-release | tr -d '"')"
    fact kernel "$(uname -rv)"
    fact "page size" "$(getconf PAGESIZE) bytes"
    fact cgroups "version $cgroups"
    fact modules "$(awk '$1 ~ /diag|wireguard|vxlan|nf_tables|overlay/ { printf "%s ", $1 }' /proc/modules 2>/dev/null)"
    fact "uptime and load" "$(awk '{ printf "%d min", $1 / 60 }' /proc/uptime), $(cut -d' ' -f1-3 /proc/loadavg)"
}

describe_docker() {
    local name
    fact Docker "$(limited docker info -f '{{.ServerVersion}}, {{.Driver}}, {{.CgroupDriver}}, {{.SecurityOptions}}')"
    fact CRIU "$(limited criu --version 2>/dev/null | sed -n 's/^Version: //p')"
    for name in "${SERVICES[@]}"; do
        fact "$name" "$(limited docker inspect "poise-$name" \
            -f '{{.Config.Image}}, {{.State.Status}}, {{.RestartCount}} restarts')"
    done
    cat "$SETTINGS/.env" "$SETTINGS/settings.env" 2>/dev/null |
        sed -nE -e "/^POISE_($PUBLIC_SETTINGS)=/{p;d}" -e 's/^(POISE_[A-Z_]+)=.+/\1 is set/p'
}

measure_disk() { # folder
    local file handle disk rate='.* copied, ([^ ]+) s, (.*)'
    fact "file system" "$(df -PTh "$1" | awk 'NR == 2 { print $2 " on " $1 ", " $5 " of " $3 " free" }')"
    disk=$(lsblk -no PKNAME "$(df -P "$1" | awk 'NR == 2 { print $1 }')" 2>/dev/null | head -n 1)
    fact model "$(first_file "/sys/block/$disk/device/"{model,name})"
    if [ "$(df -Pm "$1" | awk 'NR == 2 { print $4 }')" -lt $((10 * DISK_TEST_MEGABYTES)) ]; then
        say "The disk is too full for a test."
        return
    fi
    # The open file has no name, so an interrupted test leaves nothing behind.
    file=$(mktemp -p "$1") && exec {handle}<>"$file" && rm "$file" || return
    file=/dev/fd/$handle
    # Random bytes, because a file system may compress zeros.
    fact write "$(limited dd if=/dev/urandom "of=$file" bs=1M count=$DISK_TEST_MEGABYTES conv=fsync 2>&1 |
        sed -E "/records/d; s/$rate/\2/")"
    fact read "$(limited dd "if=$file" of=/dev/null bs=1M iflag=direct 2>&1 | sed -E "/records/d; s/$rate/\2/")"
    fact "synced writes" "$(limited dd if=/dev/urandom "of=$file" bs=4k count=$DISK_TEST_SYNCS oflag=dsync 2>&1 |
        sed -E "/records/d; s/$rate/$DISK_TEST_SYNCS of 4 KiB in \1 s/")"
}

# With the OpenSSL of Poise's images, which encrypts and hashes all that devices send to each other.
measure_ciphers() {
    local image cipher
    image=$(limited docker inspect -f '{{.Config.Image}}' poise-planner 2>/dev/null)
    for cipher in aes-128-gcm chacha20-poly1305 sha256; do
        fact "$cipher" "$(limited docker run "${COMMAND_CONTAINER[@]}" --pull never --entrypoint openssl "$image" \
            speed -mr -elapsed -seconds 1 -bytes 16384 -evp "$cipher" 2>/dev/null |
            awk -F: '$1 == "+F" { printf "%d MB/s on one core", $4 / 1e6 }')"
    done
}

newest_moves() { limited "$HERE/poise" moves | head -n 21; }

# In a project's folder the command would show only that project.
newest_events() { cd / && limited "$HERE/poise" events --since "$RECENT" --until "$(date +%s)" | tail -n 50; }

service_warnings() {
    local name
    for name in "${SERVICES[@]}"; do
        limited docker logs --since "$RECENT" "poise-$name" 2>&1 | grep -E '\b(warning|error|critical)\b' |
            tail -n 15 | sed "s/^/$name: /"
    done
}

kernel_errors() { dmesg --level=emerg,alert,crit,err 2>/dev/null | tail -n 20; }

# No part of the report has the environment or the output of an app. But messages quote what users and servers have
# given them. So this hides an app's command in Docker's errors, all of a URL but its scheme, the value after a word
# such as `password`, and whatever is as long as a key.
without_secrets() {
    local named='(password|passwd|secret|token|authorization|api[-_]?key)[a-z_]*["'\'']?[=:] ?'
    sed -E -e 's/(exec: )".*(: [^:]*)$/\1[hidden]\2/' -e 's/(exec: )".*/\1[hidden]/' \
        -e 's,\b([a-z][a-z0-9+]*://)[^[:space:]]+,\1[hidden],g' \
        -e "s/($named)((bearer|basic) )?[^[:space:]]+/\\1[hidden]/gI" \
        -e 's/[A-Za-z0-9+_=-]{40,}/[hidden]/g' -e 's/[[:cntrl:]]/ /g'
}
