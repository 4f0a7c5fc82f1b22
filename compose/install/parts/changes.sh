# shellcheck shell=bash
# shellcheck disable=SC2015,SC2034,SC2153 # Other parts set and use some variables; `A && B || die` is meant so.
# The changes that the installer makes. Each can be repeated, because the power may fail at any moment.

add_kernel_option() { # the name of the change, the option
    local file
    file=$(boot_file cmdline.txt)
    remember "$1" "$file"
    # The kernel reads only the first line.
    sed "1s/ *\$/ $2/" "$file" | write_file "$file"
}

enable_memory_group() { add_kernel_option cmdline cgroup_enable=memory; }
enable_pressure() { add_kernel_option pressure psi=1; }

# A new system often installs its updates at this moment.
apt_install() { DEBIAN_FRONTEND=noninteractive retry_while_locked apt-get install -y -q --no-install-recommends "$@"; }

install_packages() {
    local before after
    note "Installing $*"
    before=$(dpkg-query -W -f '${Package}\n')
    # The list of packages may be as old as the memory card, and name files that the mirror no longer has.
    { apt_install "$@" || { retry_while_locked apt-get update -q || true; apt_install "$@"; }; } \
        >"$STATE/packages.log" 2>&1 </dev/null ||
        die "apt-get can't install $*: $(grep '^E: ' "$STATE/packages.log" | tail -n 1). See $STATE/packages.log"
    after=$(dpkg-query -W -f '${Package}\n')
    [ "$before" = "$after" ] || remember packages "$(comm -13 <(sort <<<"$before") <(sort <<<"$after") | xargs)"
}
install_docker() {
    local packages=(docker.io "$COMPOSE_PACKAGE")
    # Newer releases of Debian have the command in its own package.
    [ -z "$(candidate docker-cli)" ] || packages+=(docker-cli)
    install_packages "${packages[@]}"
    if [ -d /run/systemd/system ]; then systemctl enable --now docker >/dev/null 2>&1 || true; fi
    wait_for "Docker" docker info
}
install_compose() { install_packages "$COMPOSE_PACKAGE"; }

wait_for() { # what, command...
    local what=$1 i; shift
    for i in $(seq 120); do
        ! "$@" >/dev/null 2>&1 || return 0
        [ "$i" != 10 ] || note "Waiting for $what"
        sleep 0.5
    done
    die "$what doesn't answer: see journalctl -u docker. Then run this again"
}

install_criu() {
    local program version
    remember criu
    mkdir -p "$LIBRARY"
    rm -rf "$LIBRARY/criu.new"
    cp -a "$HERE/criu" "$LIBRARY/criu.new"
    chown -R 0:0 "$LIBRARY/criu.new"
    sync -f "$LIBRARY/criu.new"
    rm -rf "$LIBRARY/criu"
    mv "$LIBRARY/criu.new" "$LIBRARY/criu"
    for program in criu sbin/criu bin/criu; do [ ! -x "$LIBRARY/criu/$program" ] || break; done
    version=$(criu_version "$LIBRARY/criu/$program")
    version_at_least "${version:-0}" 4.2 || die "the CRIU of this installer doesn't run on this system: $("$LIBRARY/criu/$program" --version 2>&1 | head -n 1)"
    ln -sfn "$LIBRARY/criu/$program" /usr/local/sbin/criu
}

# Nothing else needs the modules, so an error doesn't end the installation.
install_modules() {
    local release kernel hooks packages=(dkms xz-utils) source=/usr/src/poise-sockets-1
    release=$(uname -r)
    # From 6.12.47+rpt-rpi-v8 to linux-headers-rpi-v8, which also brings the headers of later kernels.
    [ -e "/lib/modules/$release/build/Makefile" ] || packages+=("linux-headers-$(sed 's/^[^-+]*[-+][^-]*-//' <<<"$release")")
    remember modules
    (install_packages "${packages[@]}") || true
    rm -rf "$source"
    cp -r "$HERE/sockets" "$source"
    for hooks in /etc/kernel/{,header_}postinst.d; do
        mkdir -p "$hooks"
        ln -sf "$source/build" "$hooks/poise-sockets"
    done
    note "Building the modules of the kernel (some minutes on a Raspberry Pi)"
    # A newer kernel may wait for the next restart.
    for kernel in $(basename -a /lib/modules/* | sort -V | sed -n "/^$release\$/,\$p"); do "$source/build" "$kernel"; done 2>"$STATE/modules.log"
    mkdir -p /etc/modules-load.d
    printf '%s\n' unix_diag udp_diag af_packet_diag netlink_diag | write_file /etc/modules-load.d/poise.conf
    if modprobe -a unix_diag udp_diag af_packet_diag netlink_diag 2>>"$STATE/modules.log"; then
        return
    elif [ ! -e "/lib/modules/$release/build/Makefile" ]; then
        hint "There are no headers for the running kernel $release, probably because a newer one is installed: restart the device and run this again. Until then apps can't move while they run from or to this device."
    else
        hint "The modules can't be built or loaded: see $STATE/modules.log. Apps can't move while they run from or to this device, only by a restart."
    fi
}

# Apps are behind the bridge poise0. firewalld rejects what isn't in one of its policies.
open_firewalld() {
    remember firewalld
    {
        firewall-cmd --permanent --add-port=7700-7701/tcp
        firewall-cmd --permanent --add-port=7700/udp
        # For WireGuard.
        firewall-cmd --permanent --add-port=7701/udp
        # For the names of apps.
        firewall-cmd --permanent --add-port=5353/udp
        firewall-cmd --permanent --zone=trusted --add-interface=poise0
        firewall-cmd --permanent --zone=trusted --add-interface=wg-poise
        firewall-cmd --permanent --zone=trusted --add-interface=vx-poise
        firewall-cmd --permanent --new-policy=poise || true
        firewall-cmd --permanent --policy=poise --add-ingress-zone=ANY
        firewall-cmd --permanent --policy=poise --add-egress-zone=trusted
        firewall-cmd --permanent --policy=poise --set-target=ACCEPT
        forward_in_zone
        firewall-cmd --reload
    } >"$STATE/firewall.log" 2>&1 || die "firewalld refuses a rule: $(tail -n 1 "$STATE/firewall.log")"
}

# The device with the site's address hands packets to other devices, so they leave by the interface that they came by. No policy applies to that.
forward_in_zone() {
    local interface zone
    interface=$(own_interface)
    if ! zone=$(firewall-cmd --get-zone-of-interface="$interface"); then
        zone=$(firewall-cmd --get-default-zone)
        remember firewalld-undo "--zone=$zone --remove-interface=$interface"
        firewall-cmd --permanent --zone="$zone" --add-interface="$interface"
    fi
    if ! firewall-cmd --zone="$zone" --query-forward; then
        remember firewalld-undo "--zone=$zone --remove-forward"
        firewall-cmd --permanent --zone="$zone" --add-forward
    fi
}

open_firewall() {
    remember ufw 7700,7701/tcp
    ufw allow 7700,7701/tcp comment Poise >/dev/null || die "ufw refuses the rule: run ufw allow 7700,7701/tcp yourself"
    remember ufw 7700/udp
    ufw allow 7700/udp comment Poise >/dev/null || die "ufw refuses the rule: run ufw allow 7700/udp yourself"
}

# A profile that matches all Ethernet links would run DHCP on an app's veth, and take it off the bridge when that fails.
exclude_from_network_manager() {
    local links link veth='po[0-9a-f]{12}'
    links=$(ip -br link show up | grep -oE "^$veth") || true
    mkdir -p "${UNMANAGED_LINKS%/*}"
    write_file "$UNMANAGED_LINKS" 644 <<END
# Poise configures the veth links of its apps.
[keyfile]
unmanaged-devices+=interface-name:po????????????
END
    # If it doesn't run, it reads the file at its start.
    nmcli general reload conf 2>/dev/null || return 0
    for _ in $(seq 20); do
        nmcli -g DEVICE,STATE device | grep -E "^$veth:" | grep -v ':unmanaged$' >/dev/null || break
        sleep 0.5
    done
    # It switches off a link that it was configuring. The app may have ended meanwhile.
    for link in $links; do ip link set "$link" up 2>/dev/null || true; done
}

# As the W3C's WoT Discovery defines it.
announce_things() {
    local port
    port=$(setting POISE_WEB_PORT)
    write_file /etc/avahi/services/poise.service <<END
<?xml version="1.0" standalone="no"?>
<!DOCTYPE service-group SYSTEM "avahi-service.dtd">
<service-group>
  <name replace-wildcards="yes">Poise on %h</name>
  <service>
    <type>_wot._tcp</type>
    <subtype>_directory._sub._wot._tcp</subtype>
    <port>${port:-7703}</port>
    <txt-record>td=/.well-known/wot</txt-record>
    <txt-record>type=Directory</txt-record>
    <txt-record>scheme=https</txt-record>
  </service>
</service-group>
END
}

# The installer itself, for `poise invite` and to go back to this version.
keep_run_file() {
    local kept=$STATE/poise-$VERSION.run
    [ -n "${POISE_RUN_FILE:-}" ] && [ -f "$POISE_RUN_FILE" ] || return 0
    [ ! "$POISE_RUN_FILE" -ef "$kept" ] || return 0
    # `poise invite` puts it into the same folder on the new device.
    if [ "$(dirname "$POISE_RUN_FILE")" -ef "$STATE" ]; then ln -f "$POISE_RUN_FILE" "$kept"; else copy_file "$POISE_RUN_FILE" "$kept" 755; fi
}

# Another build of this version has the name that this installer is about to get.
keep_replaced_run_file() {
    [[ $OLD == "$VERSION+"* && ! -e $STATE/poise-$OLD.run ]] || return 0
    ln "$STATE/poise-$VERSION.run" "$STATE/poise-$OLD.run"
    sync "$STATE"
}

# Keeps the installer of this version and of the one before.
forget_old_run_files() { # version before this one
    local file
    for file in "$STATE"/poise-*.run; do
        case $file in "$STATE/poise-$VERSION.run" | "$STATE/poise-$1.run") ;; *) rm -f "$file" ;; esac
    done
}

# The command `poise`, and the key with which it verifies the next release. A new folder takes the place of the old one at once.
unpack_command() { # folder
    tar -xpzf "$HERE/command.tar.gz" --no-same-owner -C "$1" && install -m 644 "$HERE/VERSION" "$1/" &&
        { [ ! -f "$HERE/release.pub" ] || install -m 644 "$HERE/release.pub" "$1/"; } &&
        chmod 755 "$1" && sync -f "$1" ||
        { rm -rf "$1"; die "the command can't be unpacked into ${1%/*}: is the disk full?"; }
}

# For a computer that is no device. It needs no root.
install_client() {
    local prefix=$HOME/.local new old
    [ "$(id -u)" != 0 ] || prefix=/usr/local
    [ "$(id -u)" != 0 ] || [ ! -e "$LIBRARY/command" ] || die "this is a device, which has the command already"
    mkdir -p "$prefix"/{bin,lib/poise-client,share/bash-completion/completions}
    new=$(mktemp -d "$prefix/lib/poise-client/command-XXXXXX")
    unpack_command "$new"
    "$new/poise" help >/dev/null 2>&1 ||
        { rm -rf "$new"; die "this installer is not for the CPU $(uname -m): use the other one"; }
    replace_link "$new/poise" "$prefix/bin/poise"
    replace_link "$new/completion.bash" "$prefix/share/bash-completion/completions/poise"
    for old in "${new%/*}"/command-*; do [ "$old" = "$new" ] || rm -rf "$old"; done
    say "The command is $prefix/bin/poise. Name your cluster by one of its devices: poise connect pi@attic"
    [[ :$USER_PATH: == *":$prefix/bin:"* ]] || say "Add $prefix/bin to your PATH, or log in again."
}

install_command() {
    local new old
    mkdir -p "$LIBRARY"
    new=$(mktemp -d "$LIBRARY/command-XXXXXX")
    unpack_command "$new"
    replace_link "$new" "$LIBRARY/command"
    replace_link "$LIBRARY/command/poise" /usr/local/bin/poise
    # Newer versions of sudo don't search /usr/local.
    if command -v sudo >/dev/null && ! sudo -n sh -c 'command -v poise' >/dev/null 2>&1; then
        replace_link "$LIBRARY/command/poise" /usr/bin/poise
    fi
    mkdir -p /usr/local/share/bash-completion/completions
    replace_link "$LIBRARY/command/completion.bash" /usr/local/share/bash-completion/completions/poise
    for old in "$LIBRARY"/command-*; do [ "$old" = "$new" ] || rm -rf "$old"; done
}

# Without systemd, the site learns of a shutdown only when gossip ends. Then apps don't move away before.
install_shutdown_unit() {
    [ -d /run/systemd/system ] || return 0
    copy_file "$HERE/parts/${SHUTDOWN_UNIT##*/}" "$SHUTDOWN_UNIT" 644
    # For all mounts, so that it also holds for disks and folders that are added later.
    mkdir -p "${MOUNT_ORDER%/*}"
    write_file "$MOUNT_ORDER" 644 <<END
# At a shutdown, disks with the option nofail stay mounted until Poise has moved its apps away.
[Unit]
Before=${SHUTDOWN_UNIT##*/}
END
    { systemctl daemon-reload && systemctl enable --now "${SHUTDOWN_UNIT##*/}"; } >/dev/null 2>&1 ||
        hint "Apps won't move away before this device shuts down: see systemctl status ${SHUTDOWN_UNIT##*/}"
}

replace_link() { # target, link
    rm -f "$2.new"
    ln -s "$1" "$2.new"
    mv -T "$2.new" "$2"
}

images_are_here() {
    local service
    for service in "${SERVICES[@]}"; do docker image inspect "poise/$service:$VERSION" >/dev/null 2>&1 || return; done
}
# Docker 26 can crash if it decompresses zstd itself, and then ends all containers.
print_images() { if command -v zstd >/dev/null; then zstd -qdcf "$IMAGES"; else cat "$IMAGES"; fi; }
load_images() {
    [ "$(cat "$STATE/images" 2>/dev/null)" != "$PAYLOAD" ] || ! images_are_here || return 0
    note "Loading the images (about a minute on a Raspberry Pi)"
    # Another build has the same tags, and must not take these images for its own if this is interrupted.
    rm -f "$STATE/images"
    [ ! -e "$STATE/loading" ] || [ -n "$OLD" ] || discard_images
    touch "$STATE/loading"
    sync "$STATE"
    docker load -q < <(print_images) >/dev/null || die "Docker can't load the images: see the message above, and journalctl -u docker"
    images_are_here || die "$IMAGES doesn't contain the images of version $VERSION: copy the .run file again"
    sync -f "${DOCKER_ROOT:-/var/lib/docker}" ${CONTAINERD_ROOT:+"$CONTAINERD_ROOT"} 2>/dev/null || sync
    rm "$STATE/loading"
    echo "$PAYLOAD" | write_file "$STATE/images"
}

# Docker doesn't sync layers, so after a power cut it may have some with empty files, and would use them again. It
# deletes a layer only with an image that has it.
discard_images() {
    local service
    docker load -q < <(print_images) >/dev/null 2>&1 || true
    for service in "${SERVICES[@]}" migrator proxy; do
        docker image rm -f "poise/$service:$VERSION" >/dev/null 2>&1 || true
    done
}

install_runtime() {
    local output
    [ -e /etc/docker/daemon.json ] || remember daemon.json
    output=$(docker run --rm --privileged --pid host --userns host --network none -v /:/host "poise/migrator:$VERSION" runtime install 2>&1) ||
        die "the container runtime can't be installed: $output"
}

# Sets POISE_OPERATOR. An existing key is used again.
make_operator_key() {
    local directory=$SETTINGS/operator command=create key
    install -d -o 7700 -g 7700 -m 700 "$directory"
    [ -z "$(setting POISE_OPERATOR)" ] || return 0
    [ ! -e "$directory/key" ] || command=show
    key=$(docker run --rm --network none --userns host -v "$directory:/etc/poise/operator" "poise/planner:$VERSION" operator "$command" \
        2>"$STATE/error") || die "the operator's key can't be made: $(cat "$STATE/error")"
    change_setting POISE_OPERATOR "$key"
}
