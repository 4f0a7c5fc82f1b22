# shellcheck shell=bash
# shellcheck disable=SC2015,SC2034,SC2153 # Other parts set and use some variables; `A && B || die` is meant so.
# What the installer looks at before it changes anything. Each check says what it found, and plans what is missing.

STEPS=() PLAN=() PROBLEMS=0
good() { printf '  ✓ %s\n' "$*"; }
hint() { printf '  ! %s\n' "$*"; }
problem() { printf '  ✗ %s\n' "$*"; PROBLEMS=$((PROBLEMS + 1)); }
# plan STEP TEXT: STEP is a function that makes the change which TEXT describes.
plan() { STEPS+=("$1"); PLAN+=("$2"); }

check_processor() {
    local own wanted
    case $(uname -m) in
    aarch64) own=arm64 ;;
    x86_64) own=amd64 ;;
    *) problem "The CPU is $(uname -m): Poise needs a 64-bit system on arm64 or amd64."; return ;;
    esac
    # A Raspberry Pi can have a 64-bit kernel with 32-bit programs.
    [ "$(getconf LONG_BIT)" = 64 ] || { problem "This is a 32-bit system: install the 64-bit version of Raspberry Pi OS."; return; }
    # A program of the installer names its processor in its header.
    case $(od -An -tu2 -j 18 -N 2 "$HERE/criu/criu" 2>/dev/null) in *183) wanted=arm64 ;; *62) wanted=amd64 ;; *) wanted=$own ;; esac
    [ "$wanted" = "$own" ] || { problem "This is the installer for $wanted, but this device is $own: use poise-$VERSION-$own.run."; return; }
    good "64-bit system ($own)"
}

has_memory_group() {
    grep -qw memory /sys/fs/cgroup/cgroup.controllers 2>/dev/null ||
        awk '$1 == "memory" && $4 == 1 { found = 1 } END { exit !found }' /proc/cgroups
}
boot_file() { # name
    local path
    for path in "/boot/firmware/$1" "/boot/$1"; do [ ! -f "$path" ] || { echo "$path"; return; }; done
    return 1
}

check_memory() {
    local file
    if [ ! -e /proc/pressure ] && file=$(boot_file cmdline.txt) && ! grep -qw 'psi=.' "$file"; then
        plan enable_pressure "Add psi=1 to $file, so that from the next restart on Poise sees apps wait for a CPU."
    fi
    if has_memory_group; then good "The memory of containers can be measured"; return; fi
    if ! file=$(boot_file cmdline.txt); then
        problem "The kernel doesn't measure the memory of containers: add cgroup_enable=memory to the kernel's command line (with GRUB: GRUB_CMDLINE_LINUX in /etc/default/grub, then update-grub), restart the device, and run this again."
    elif grep -qw cgroup_enable=memory "$file"; then
        hint "The kernel will measure the memory of containers after a restart"
    else
        plan enable_memory_group "Add cgroup_enable=memory to $file, so that the memory of containers can be measured. This needs a restart."
    fi
}

check_pages() {
    local model file
    model=$(tr -d '\0' 2>/dev/null </proc/device-tree/model) || return 0
    [[ $model == *"Raspberry Pi 5"* && $(getconf PAGESIZE) != 4096 ]] || return 0
    file=$(boot_file config.txt) || file=/boot/firmware/config.txt
    hint "If your cluster also has older Raspberry Pis: apps can't move between them and this Raspberry Pi 5, unless you add the line kernel=kernel8.img to $file and restart."
}

DOCKER_PAGE=https://docs.docker.com/engine/install/
# candidate PACKAGE: the version that apt would install.
candidate() { apt-cache policy "$1" 2>/dev/null | sed -n 's/^  Candidate: \([0-9]*:\)\{0,1\}\([0-9].*\)/\2/p'; }

# compose_package PACKAGE...: the first that has a Compose which is new enough. Ubuntu's is docker-compose-v2.
compose_package() {
    local package
    for package; do ! version_at_least "$(candidate "$package")" 2.24 || { echo "$package"; return; }; done
    return 1
}

# plan_docker REASON [REMOVE]: from the system if it has the right versions.
plan_docker() {
    local engine='' compose
    if command -v apt-get >/dev/null; then
        [ -n "$(candidate docker.io)" ] ||
            { note "Reading the list of packages"; retry_while_locked apt-get update -qq >/dev/null 2>&1 || true; }
        engine=$(candidate docker.io)
    fi
    if version_at_least "${engine:-0}" 26 && COMPOSE_PACKAGE=$(compose_package docker-compose docker-compose-v2); then
        compose=$(candidate "$COMPOSE_PACKAGE")
        plan install_docker "Install Docker ${engine%%[+-]*} and Compose ${compose%%[+-]*} from the packages of your system."
    else
        problem "$1 Your system has no package of Docker 26 or newer. Install it as $DOCKER_PAGE says, for example with:
        ${2:+sudo apt-get remove $2
        }curl -fsSL https://get.docker.com | sudo sh
      Then run this again."
    fi
}

check_docker() {
    local version compose info driver root
    command -v docker >/dev/null || { plan_docker "Docker is missing."; return; }
    if ! info=$(docker info -f '{{.ServerVersion}} {{.Driver}} {{.DockerRootDir}}' 2>/dev/null) || [ -z "${info%% *}" ]; then
        problem "Docker doesn't answer: start it with: sudo systemctl start docker. If that fails, see: journalctl -u docker"
        return
    fi
    read -r version driver root <<<"$info"
    if ! version_at_least "$version" 26; then
        # Debian's packages can be replaced by newer ones of Debian only with a newer Debian.
        plan_docker "Docker $version is too old." "docker.io docker-compose"
        return
    fi
    if version_at_least "$version" 30; then hint "Docker $version is newer than the versions with which Poise was tested (26 to 29)"; fi
    ! is_witness || driver=overlay2
    case $driver in
    overlay2 | overlayfs) ;;
    *) problem "Docker stores containers with $driver: write \"storage-driver\": \"overlay2\" into /etc/docker/daemon.json and restart Docker. Its present images and containers are hidden then." ;;
    esac
    compose=$(docker compose version --short 2>/dev/null) || compose=
    compose=${compose#v}
    if version_at_least "${compose:-0}" 2.24; then
        good "Docker $version with Compose $compose"
    else
        plan_compose "$compose"
    fi
    # With user namespaces Docker uses a folder in the usual one.
    [[ ! $root =~ ^(.*)/[0-9]+\.[0-9]+$ ]] || root=${BASH_REMATCH[1]}
    [ "$root" = /var/lib/docker ] || DOCKER_ROOT=$root
    [ "$driver" != overlayfs ] || CONTAINERD_ROOT=$(containerd_root)
}

# Where the containerd image store keeps images and layers, unless Docker has started its own containerd, which keeps them
# in Docker's data folder.
CONTAINERD_ROOT=''
containerd_root() {
    local root
    [ ! -S /run/docker/containerd/containerd.sock ] || return 0
    root=$(containerd config dump 2>/dev/null | sed -n "s/^root = ['\"]\(.*\)['\"]$/\1/p") || root=
    echo "${root:-/var/lib/containerd}"
}

plan_compose() { # version, or nothing
    if COMPOSE_PACKAGE=$(compose_package docker-compose-plugin docker-compose docker-compose-v2); then
        plan install_compose "Install Docker's Compose $(candidate "$COMPOSE_PACKAGE") (package $COMPOSE_PACKAGE)."
        return
    fi
    problem "Compose ${1:-is missing}${1:+ is too old}: Poise needs 2.24 or newer. Install docker-compose-plugin as $DOCKER_PAGE says, and run this again."
}

criu_version() { { "$1" --version 2>/dev/null || true; } | sed -n 's/^Version: //p'; } # program
check_criu() {
    local version
    version=$(criu_version criu)
    if version_at_least "${version:-0}" 4.2; then good "CRIU $version"; return; fi
    if [ ! -d "$HERE/criu" ]; then
        problem "CRIU ${version:-is missing}${version:+ is too old}: Poise needs 4.2 or newer to move running apps, and this installer contains none."
    elif [ -e /usr/local/sbin/criu ] && [ ! -L /usr/local/sbin/criu ]; then
        problem "/usr/local/sbin/criu is CRIU $version, which is too old: remove it or install 4.2 or newer, and run this again."
    else
        plan install_criu "Install CRIU into $LIBRARY/criu: it saves the memory of an app that moves.${version:+ CRIU $version of your system is too old for this; it stays.}"
    fi
}

# CRIU asks the kernel which sockets an app has open. An emulated device doesn't see the modules of its kernel.
check_sockets() {
    local module
    [ -d "/lib/modules/$(uname -r)" ] || return 0
    for module in unix_diag udp_diag af_packet_diag; do
        modinfo "$module" >/dev/null 2>&1 && continue
        if [ ! -d "$HERE/sockets/sources" ]; then
            hint "The kernel lacks the module $module: apps can't move while they run from or to this device, only by a restart."
        else
            plan install_modules "Build four small modules that the makers of this kernel have left out, now and after each update of the kernel (package dkms). Without them no app can move while it runs. For a kernel other than $(ls "$HERE/sockets/sources") this downloads its sources (160 MB)."
        fi
        return
    done
    good "The kernel can show the sockets of apps"
}

check_space() {
    local root=${CONTAINERD_ROOT:-${DOCKER_ROOT:-/var/lib/docker}} free needed
    while [ ! -d "$root" ]; do root=$(dirname "$root"); done
    free=$(df -Pm "$root" | awk 'NR == 2 { print $4 }')
    # The unpacked images and command, and the copy of the .run file.
    needed=$((($(stat -c %s "$IMAGES") + $(stat -c %s "$HERE/command.tar.gz")) * 5 / 1000000 + 300))
    if [ "$free" -lt "$needed" ]; then
        problem "Only $free MB are free in $root, but $needed MB are needed: delete something, and run this again."
    else
        good "$free MB of disk space are free"
    fi
}

check_firewall() {
    local port zone missing=
    if has_firewalld; then
        if firewall-cmd --get-policies | grep -qw poise && firewall-cmd -q --query-port=5353/udp &&
            firewall-cmd -q --query-port=7700/udp && firewall-cmd -q --query-port=7701/udp &&
            zone=$(firewall-cmd --get-zone-of-interface="$(own_interface)" 2>/dev/null) && firewall-cmd -q --zone="$zone" --query-forward; then
            good "The firewall lets other devices and apps pass"
            return
        fi
        plan open_firewalld "Let other devices connect to TCP and UDP ports 7700 and 7701, and apps to each other, open UDP port 5353 for the names of apps, and let this device hand packets to the others, in firewalld."
        return
    fi
    has_ufw || return 0
    for port in 7700 7701; do ufw_allows "$port" || missing=yes; done
    if [ -z "$missing" ]; then
        if ufw_allows 7700 udp; then good "The firewall lets other devices in"; return; fi
        # The owner's own rules may allow only some addresses.
        if [[ $(remembered ufw) != *7700,7701/tcp* ]]; then
            hint "The firewall keeps UDP port 7700 closed, so the devices won't find each other if all get new addresses. To open it: ufw allow 7700/udp"
            return
        fi
    fi
    plan open_firewall "Open TCP ports 7700 and 7701 and UDP port 7700 in the firewall for other devices: ufw allow 7700,7701/tcp; ufw allow 7700/udp"
}

check_network_manager() {
    [ -d /etc/NetworkManager ] && [ ! -e "$UNMANAGED_LINKS" ] || return 0
    plan exclude_from_network_manager "Tell NetworkManager to leave the veth links of apps alone, in $UNMANAGED_LINKS."
}

# Clients of the Web of Things find the site by this.
check_announcement() {
    [ -d /etc/avahi/services ] && [ ! -e /etc/avahi/services/poise.service ] && [ "$(setting POISE_WEB_PORT)" != 0 ] || return 0
    plan announce_things "Announce the descriptions of devices and apps in the local network, by a file for Avahi."
}

number() { # IPv4 address
    local part
    IFS=. read -ra part <<<"$1"
    echo $((part[0] << 24 | part[1] << 16 | part[2] << 8 | part[3]))
}
overlap() { # two networks such as 10.99.0.0/16
    local bits=${1#*/}
    [ "${2#*/}" -ge "$bits" ] || bits=${2#*/}
    [ $((($(number "${1%/*}") ^ $(number "${2%/*}")) >> (32 - bits))) = 0 ]
}
# "interface network" of everything that this device reaches, without the site's own network.
own_networks() {
    {
        ip -4 -o address show scope global | awk '{ print $2, $4 }'
        ip -4 route show | awk '$1 ~ /\// { for (i = 2; i < NF; i++) if ($i == "dev") print $(i + 1), $1 }'
    } | awk '$1 !~ /^po(ise0|[0-9a-f]+)$/' | sort -u
}
conflict() { # network
    local interface network
    while read -r interface network; do
        if overlap "$1" "$network"; then echo "$network ($interface)"; return; fi
    done < <(own_networks)
    return 1
}

# The addresses of apps must not be those of anything else. The first device chooses them for the whole site.
check_network() {
    local found wanted=${POISE_NETWORK:-}
    [ -z "$(setting POISE_NETWORK)" ] || [ -n "${JOINING:-}" ] || return 0
    if [ -n "$wanted" ]; then
        [[ $wanted =~ ^[0-9]{1,3}(\.[0-9]{1,3}){3}/([89]|[12][0-9])$ ]] ||
            { problem "$wanted is no network for apps: use a form such as 10.99.0.0/16"; return; }
        found=$(conflict "$wanted") || { good "Apps get addresses of $wanted"; return; }
        if [ -n "${JOINING:-}" ]; then
            problem "The cluster's apps have addresses of $wanted, but on this device $found uses them. The cluster can't change them: change or remove that network here."
        else
            problem "The network $wanted is in use on this device: $found. Choose another one with --network."
        fi
        return
    fi
    for wanted in 10.99.0.0/16 10.143.0.0/16 172.29.0.0/16 192.168.192.0/20; do
        if ! conflict "$wanted" >/dev/null; then
            POISE_NETWORK=$wanted
            good "Apps get addresses of $wanted"
            return
        fi
    done
    problem "This device uses all networks that Poise proposes for the addresses of apps: choose a free one, for example with --network 10.50.0.0/16"
}
