# shellcheck shell=bash
# shellcheck disable=SC2015,SC2034,SC2153 # Other parts set and use some variables; `A && B || die` is meant so.
# The end of `poise uninstall`: removes the services, and all that the installer has changed. It can be repeated.

uninstall() {
    local word image folders
    image=poise/migrator:$(setting POISE_MIGRATOR_TAG)
    [ "$image" != poise/migrator: ] || image=poise/migrator:$(setting POISE_TAG)
    remove_services "$image"
    IFS=, read -ra folders <<<"$(setting POISE_DATA)"
    for word in "${folders[@]/%//.poise}"; do
        rm -rf "$word"/{scratch,mirror}-*
        rmdir "$word" 2>/dev/null || [ ! -d "$word" ] || say "Older files of apps are in $word. Delete this folder if you don't need them."
    done
    undo_changes
}

changes_in_words() {
    local words="containers, images and settings of Poise, its container runtime" change
    for change in "criu:its CRIU" "ufw:rules of the firewall" "firewalld:rules of the firewall" "modules:modules of the kernel" "pressure:the kernel's option psi=1" \
        "cmdline:the kernel's option for the memory of containers" "packages:packages that were installed for it"; do
        [ -z "$(sed -n "/^${change%%:*}/p" "$STATE/changes" 2>/dev/null)" ] || words+=", ${change#*:}"
    done
    echo "$words."
}

remove_containers() { # filter...
    local containers filter
    mapfile -t containers < <(for filter; do docker ps -aq --filter "$filter"; done | sort -u)
    [ ${#containers[@]} = 0 ] || docker rm -f "${containers[@]}" >/dev/null
}

remove_services() { # image of migrator
    local log
    note "Removing the services"
    compose stop migrator >/dev/null 2>&1 || true
    remove_containers label=poise.app name=^poise-invitation- name=^poise-operation-
    # Without these files this was done before.
    if [ -f "$SETTINGS/device.yaml" ]; then
        is_witness || log=$(compose run --rm migrator network remove 2>&1) || die "the cluster network can't be removed: $log. Run this again"
        log=$(compose down --volumes --remove-orphans 2>&1) || die "the services can't be removed: $log. Run this again"
    fi
    # Those that an interrupted command has left.
    remove_containers label=poise.app label=poise.backup-trial label=poise.service
    if [ -f "$LIBRARY/poise-runtime" ]; then
        log=$(docker run --rm --privileged --pid host --userns host --network none -v /:/host "$1" runtime remove 2>&1) ||
            die "the container runtime can't be removed: $log. Run this again"
    fi
    if grep -qx daemon.json "$STATE/changes" 2>/dev/null && [ "$(tr -d '[:space:]' 2>/dev/null </etc/docker/daemon.json)" = '{}' ]; then
        rm /etc/docker/daemon.json
    fi
    rm -rf /run/poise-runtime /run/poise
    { docker image ls -aq --filter label=poise.service; docker image ls -aq --filter label=poise.image; } | sort -u | xargs -r docker image rm -f >/dev/null 2>&1 || true
}

undo_changes() {
    local change rest file packages root
    rm -f /etc/avahi/services/poise.service
    # A card that has not joined yet would install Poise again.
    systemctl stop poise-join >/dev/null 2>&1 || true
    rm -rf /boot/{firmware/,}poise-{join,status.txt} 2>/dev/null || true
    if [ -e "$UNMANAGED_LINKS" ]; then
        rm "$UNMANAGED_LINKS"
        nmcli general reload conf 2>/dev/null || true
    fi
    rm -f "$MOUNT_ORDER"
    rmdir "${MOUNT_ORDER%/*}" 2>/dev/null || true
    if [ -e "$SHUTDOWN_UNIT" ]; then
        systemctl disable --now "${SHUTDOWN_UNIT##*/}" >/dev/null 2>&1 || true
        rm -f "$SHUTDOWN_UNIT"
        systemctl daemon-reload >/dev/null 2>&1 || true
    fi
    while read -r change rest; do
        case $change in
        criu) [[ $(readlink /usr/local/sbin/criu) != "$LIBRARY"/* ]] || rm -f /usr/local/sbin/criu ;;
        modules)
            dkms remove poise-sockets/1 --all >/dev/null 2>&1 || true
            rm -rf /etc/kernel/{,header_}postinst.d/poise-sockets /usr/src/poise-sockets-1 /etc/modules-load.d/poise.conf ;;
        firewalld)
            for rest in --remove-port=7700-7701/tcp --remove-port={5353,7700,7701}/udp "--zone=trusted --remove-interface="{poise0,wg-poise,vx-poise} --delete-policy=poise; do
                # shellcheck disable=SC2086 # several words
                firewall-cmd --permanent $rest
            done >/dev/null 2>&1 || true
            firewall-cmd --reload >/dev/null 2>&1 || true ;;
        firewalld-undo)
            # shellcheck disable=SC2086 # several words
            { firewall-cmd --permanent $rest && firewall-cmd $rest; } >/dev/null 2>&1 || true ;;
        firewalld-port)
            firewall-cmd --permanent --remove-port="$rest" >/dev/null 2>&1 || true
            firewall-cmd --remove-port="$rest" >/dev/null 2>&1 || true ;;
        ufw) ufw delete allow "$rest" >/dev/null 2>&1 || true ;;
        cmdline)
            file=$rest
            [ ! -f "$file" ] || sed 's/ cgroup_enable=memory//' "$file" | write_file "$file" ;;
        pressure)
            file=$rest
            [ ! -f "$file" ] || sed 's/ psi=1//' "$file" | write_file "$file" ;;
        packages) packages+=${rest:+ $rest} ;;
        esac
    done < <(cat "$STATE/changes" 2>/dev/null)
    root=$(docker info -f '{{.DockerRootDir}}' 2>/dev/null) || root=/var/lib/docker
    rm -rf "$root"/poise-{app-files,backups,installers,mirrors,scratch-*}
    [ ! -L /var/lib/poise-folders ] || rm /var/lib/poise-folders
    [ ! -d "$root/poise-folders" ] || find "$root/poise-folders" -mindepth 1 -type d -empty -delete
    for rest in "$root"/poise-{copies,folders,replaced-volumes,replaced-files}; do
        [ ! -d "$rest" ] || rmdir "$rest" 2>/dev/null || say "Older files of apps are in $rest. Delete this folder if you don't need them."
    done
    if [ -n "${packages:-}" ]; then
        if [[ $packages == *" docker"* && -n "$(docker ps -aq)$(docker volume ls -q)" ]]; then
            say "Docker was installed for Poise and stays, because there are containers or volumes. To remove it: sudo apt-get remove$packages"
        elif [[ $packages == *" dkms"* && -n $(dkms status 2>/dev/null) ]]; then
            say "These packages were installed for Poise and stay, because dkms builds other modules now:$packages"
        else
            # shellcheck disable=SC2086
            DEBIAN_FRONTEND=noninteractive retry_while_locked apt-get remove -y -q $packages >/dev/null 2>&1 ||
                say "These packages could not be removed:$packages"
        fi
    fi
    # The folder of the command last: with it this can be repeated.
    rm -rf "$SETTINGS" /usr/local/share/bash-completion/completions/poise
    rm -rf "$STATE"
    [[ $(readlink /usr/bin/poise) != "$LIBRARY"/* ]] || rm -f /usr/bin/poise
    rm -f /usr/local/bin/poise
    rm -rf "$LIBRARY"
}
