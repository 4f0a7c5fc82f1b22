# shellcheck shell=bash
# Makes the root file systems that devices share: one for each version of Docker. Each is made once and then read-only.

# By default every second device has a newer Docker with the other image store, as devices of a real site differ.
LAB_ENGINE=${LAB_ENGINE:-26,28}
LAB_STORE=${LAB_STORE:-overlay2,containerd}
LAB_INIT=${LAB_INIT:-script}

# Packages of each device. iptables contains ebtables, which cuts connections. ping and curl are for the tests, and
# wireguard-go is for a kernel without WireGuard.
BASE_PACKAGES=docker.io,docker-cli,docker-compose,iptables,iproute2,procps,ca-certificates,curl,iputils-ping,wireguard-go,zstd${LAB_PACKAGES:+,$LAB_PACKAGES}
[ "$LAB_INIT" != systemd ] || BASE_PACKAGES+=,systemd-sysv,dbus
# CRIU comes from Debian sid, because Debian 13 has only 4.1.1. From Linux 6.16 on, CRIU before 4.2 can't checkpoint a
# container with a TCP socket: it reads a socket option that Linux has removed.
# This is the one version that releases bring: see docs/internals/release.md.
CRIU_VERSION=4.2.1
BASE_RECIPE="4 $BASE_PACKAGES criu/sid $CRIU_VERSION"

# Where a file system of unpacked packages has the control file NAME of each package, and NAME.md5sums of its files.
PACKAGE_RECORDS=var/lib/dpkg/status.d

# What the images of the services need of Debian.
# shellcheck disable=SC2034
IMAGE_PACKAGES=libcurl4t64,libsodium23,libsqlite3-0,libyaml-0-2,libmosquitto1,libstdc++6,ca-certificates,iproute2,nftables,iptables,conntrack,wireguard-tools,zstd,tini,qrencode,findutils,restic,openssh-client,tzdata

# suite_of ENGINE: the Debian release that has this version of Docker.
suite_of() {
    case $1 in
    26) echo trixie ;;
    28) echo forky ;;
    *) die "LAB_ENGINE has the unknown version '$1': there are 26 and 28" ;;
    esac
}

base_dir() { echo "$LAB_CACHE/base-$1-$(cksum <<<"$BASE_RECIPE" | command cut -d' ' -f1)"; }

install_tools() {
    local tool missing=()
    for tool in ip:iproute2 unshare:util-linux nsenter:util-linux flock:util-linux setsid:util-linux; do
        command -v "${tool%:*}" >/dev/null || missing+=("${tool#*:}")
    done
    [ ${#missing[@]} = 0 ] || apt_install "${missing[@]}"
}

apt_install() {
    [ "$(id -u)" = 0 ] || die "these packages are missing: run apt-get install $* as root, then try again"
    command -v apt-get >/dev/null || die "apt-get is missing: install $* yourself, then try again"
    info "installing $*"
    update_apt
    local log
    log=$(DEBIAN_FRONTEND=noninteractive apt-get install -o DPkg::Lock::Timeout=600 -y -q --no-install-recommends "$@" 2>&1 </dev/null) ||
        die "apt-get can't install $*: ${log##*E: }"
}

APT_UPDATED=
update_apt() {
    [ -z "$APT_UPDATED" ] || return 0
    # An error of one of several package sources may not matter. If it does, the next step fails.
    apt-get update -qq >/dev/null 2>&1 || info "apt-get update reported errors; continuing"
    APT_UPDATED=1
}

# The Debian mirror that apt uses on this machine.
mirror() {
    [ -z "${LAB_MIRROR:-}" ] || { echo "$LAB_MIRROR"; return; }
    # shellcheck disable=SC2016
    apt-get indextargets --format '$(REPO_URI)' 'Origin: Debian' 'Label: Debian' 2>/dev/null | head -n 1
}

# How apt reaches that mirror.
apt_settings() {
    apt-config dump | grep -E '^Acquire::(http|https|Retries|ForceIPv)' || true
    echo 'Acquire::Languages "none";'
    # The release file of sid expires a week after the mirror's last update.
    echo 'Acquire::Check-Valid-Until "false";'
}

# debian_root SUITE DIR PACKAGES [OPTION OF MMDEBSTRAP...]: makes a Debian root file system.
# Uses the host's apt settings (proxy, certificate authorities, credentials) and removes them at the end. With
# DEBIAN_ARCHITECTURE the packages of another processor architecture are only unpacked: their scripts can't run here.
debian_root() {
    local suite=$1 target=$2 include=$3 uri conf sources; shift 3
    command -v mmdebstrap >/dev/null || apt_install mmdebstrap
    update_apt
    uri=$(mirror)
    [ -n "$uri" ] || die "apt uses no Debian mirror: set LAB_MIRROR to the URL of one"
    conf=$(mktemp)
    apt_settings >"$conf"
    # Only packages that are requested as NAME/sid come from sid.
    sources=("deb $uri $suite main")
    [[ $include != */sid* ]] || sources+=("deb $uri sid main")
    # shellcheck disable=SC2016
    mmdebstrap --quiet --mode=root --variant="$([ -z "${DEBIAN_ARCHITECTURE:-}" ] && echo minbase || echo extract)" \
        ${DEBIAN_ARCHITECTURE:+--architectures="$DEBIAN_ARCHITECTURE"} --skip=check/empty,check/qemu --include="$include" \
        --aptopt="$conf" --dpkgopt=force-unsafe-io \
        --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-exclude=/usr/share/man/*' \
        --dpkgopt='path-exclude=/usr/share/locale/*' --dpkgopt='path-exclude=/usr/share/info/*' \
        --setup-hook='printf "Package: *\nPin: release n=sid\nPin-Priority: 50\n" >"$1/etc/apt/preferences.d/sid"' \
        --setup-hook='for f in auth.conf auth.conf.d; do [ ! -e /etc/apt/$f ] || cp -rT /etc/apt/$f "$1/etc/apt/$f"; done' \
        ${DEBIAN_ARCHITECTURE:+--extract-hook="$(record_packages_hook)"} "$@" \
        --customize-hook='rm -rf "$1"/etc/apt/auth.conf* "$1"/etc/apt/apt.conf.d/99mmdebstrap "$1"/etc/apt/sources.list "$1"/etc/apt/preferences.d/sid "$1"/etc/resolv.conf "$1"/var/log/* "$1"/var/cache/*' \
        "$suite" "$target" "${sources[@]}" >"$conf.log" 2>&1 || {
        tail -n 20 "$conf.log" >&2; rm -f "$conf" "$conf.log"
        die "can't make a Debian file system from $uri: see the errors above, or set LAB_MIRROR to another mirror"; }
    rm -f "$conf" "$conf.log"
    # mmdebstrap runs no customize hooks if it only unpacks.
    [ -z "${DEBIAN_ARCHITECTURE:-}" ] || rm -rf "$target"/etc/apt/auth.conf* "$target"/etc/apt/apt.conf.d/99mmdebstrap
    [[ ! ,$include, =~ ,criu(/sid)?, ]] || check_criu_version "$target" "$include"
}

# dpkg knows nothing of packages that are only unpacked. This prints a script for mmdebstrap that records them.
record_packages_hook() {
    cat <<END
set -e
mkdir -p "\$1/$PACKAGE_RECORDS"
for package in "\$1"/var/cache/apt/archives/*.deb; do
    record="\$1/$PACKAGE_RECORDS/\$(dpkg-deb --field "\$package" Package)"
    dpkg-deb --field "\$package" >"\$record"
    dpkg-deb --info "\$package" md5sums >"\$record.md5sums" 2>/dev/null || true
done
END
}

# check_criu_version ROOT PACKAGES: for a release, it removes the file system and fails unless that has CRIU_VERSION, in
# any revision of Debian. Emulated devices only get a warning, so that the demo outlives a new version in sid.
check_criu_version() {
    local version
    if [ -f "$1/$PACKAGE_RECORDS/criu" ]; then
        version=$(sed -n 's/^Version: //p' "$1/$PACKAGE_RECORDS/criu")
    else
        version=$(dpkg-query --admindir="$1/var/lib/dpkg" -W -f '${Version}' criu)
    fi
    version=${version#*:}
    version=${version%-*}
    [ "$version" != "$CRIU_VERSION" ] || return 0
    if [ "$2" != criu ]; then
        info "warning: emulated devices get CRIU $version of Debian sid, but a release brings $CRIU_VERSION"
        return
    fi
    rm -rf "$1"
    die "Debian sid has CRIU $version, but Poise is tested with $CRIU_VERSION. Set LAB_MIRROR to a snapshot of Debian" \
        "that has $CRIU_VERSION. Or write CRIU_VERSION=$version in compose/lab/base.sh, and test it as" \
        "docs/internals/release.md says."
}

# Removes the bases that no device uses. Each running device has a shared lock on its base (see device-init).
remove_bases() {
    local dir used=0
    for dir in "$LAB_CACHE"/base-*; do
        [ -d "$dir" ] || continue
        if flock -n -x "$dir" true; then rm -rf "$dir"; else used=1; fi
    done
    return $used
}

# prepare_base ENGINE: makes the base with this version of Docker if it is missing. It gets its final name only when it is
# complete.
prepare_base() {
    local suite base partial
    suite=$(suite_of "$1")
    base=$(base_dir "$1")
    [ ! -d "$base" ] || return 0
    lock "$LAB_CACHE" "command that prepares a file system"
    if [ ! -d "$base" ]; then
        info "making the file system of devices with Docker $1 (only once, about a minute)"
        partial=$LAB_CACHE/partial
        rm -rf "$partial"
        debian_root "$suite" "$partial" "$BASE_PACKAGES,criu/sid"
        mv "$partial" "$base"
    fi
    exec {LOCK}<&-
}

# fetch_proxy FOLDER: makes it, with Debian's Caddy and lego for DEBIAN_ARCHITECTURE, their licences and records.
fetch_proxy() {
    local program
    rm -rf "$1" "$1".*
    debian_root trixie "$1.root" caddy,lego --dpkgopt='path-include=/usr/share/doc/*/copyright'
    mkdir "$1.partial"
    for program in caddy lego; do
        cp "$1.root/usr/bin/$program" "$1.partial/"
        cp "$1.root/usr/share/doc/$program/copyright" "$1.partial/$program.copyright"
        cp "$1.root/$PACKAGE_RECORDS/$program" "$1.partial/$program.control"
    done
    mv "$1.partial" "$1"
    rm -rf "$1.root"
}
