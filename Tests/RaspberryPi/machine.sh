# shellcheck shell=bash
# Makes an emulated Raspberry Pi: an arm64 Debian 13 with systemd, Docker, AppArmor and control groups of version 2, and kernels
# with pages of 4 KB (as on a Pi 4) and 16 KB (as on a Pi 5), an older and a newer one. No arm64 program runs on the way, so this needs no emulation.

ARM64_PACKAGES=systemd-sysv,dbus,apparmor,bash,coreutils,dash,grep,sed,mawk,tar,gzip,mount,util-linux,procps,findutils,base-passwd
ARM64_PACKAGES+=,base-files,debianutils,linux-image-arm64,linux-image-arm64-16k,docker.io,docker-cli,iptables,iproute2,curl
ARM64_PACKAGES+=,ca-certificates,kmod,busybox-static,python3,perl-base,criu/sid,libcompel1/sid,libnl-3-200/sid
ARM64_PACKAGES+=,e2fsprogs,xfsprogs,btrfs-progs,libsodium23,libyaml-0-2,libstdc++6

# make_machine DIR: leaves disk.img, and a kernel and an initial RAM disk for each of 4k, 16k, older and newer.
make_machine() {
    local dir=$1 root=$1/root version size
    rm -rf "$dir" && mkdir -p "$dir"
    # What packages' scripts would do is in configure_machine.
    DEBIAN_ARCHITECTURE=arm64 debian_root trixie "$root" "$ARM64_PACKAGES"
    configure_machine "$root"
    for version in "$root"/usr/lib/modules/*; do
        version=${version##*/}
        case $version in *16k) size=16k ;; *) size=4k ;; esac
        prepare_kernel "$dir" "$version" "$size"
    done
    add_kernel "$dir" bookworm older
    add_kernel "$dir" sid newer
    pack_app "$dir/app" "$dir/app.tar"
    mke2fs -q -t ext4 -d "$root" "$dir/disk.img" 5G
    rm -rf "$root"
}

prepare_kernel() { # folder of the machine, version, name
    cp "$1/root/boot/vmlinuz-$2" "$1/vmlinuz-$3"
    depmod -b "$1/root" "$2"
    make_initrd "$1/root" "$2" "$1/initrd-$3.gz"
}

add_kernel() { # folder of the machine, release of Debian, name
    local other=$1/other modules
    DEBIAN_ARCHITECTURE=arm64 debian_root "$2" "$other" linux-image-arm64
    modules=$(find "$other" -type d -regex '.*/lib/modules/[^/]*')
    find "$other" -type f -name 'vmlinuz*' -exec cp {} "$1/root/boot/vmlinuz-${modules##*/}" ';'
    mv "$modules" "$1/root/usr/lib/modules/"
    rm -rf "$other"
    prepare_kernel "$1" "${modules##*/}" "$3"
}

# The file system of the app that moves: Python with the newest C library, which uses most of what new kernels have.
pack_app() { # folder, archive
    DEBIAN_ARCHITECTURE=arm64 debian_root sid "$1" base-files,python3
    tar -C "$1" --exclude=./{var,dev,etc/apt,usr/share} --exclude=gconv -cf "$2" .
    rm -rf "$1"
}

configure_machine() { # root
    local root=$1 file tool unit
    for file in passwd group; do [ -s "$root/etc/$file" ] || cp "$root/usr/share/base-passwd/$file.master" "$root/etc/$file"; done
    grep -q ^docker: "$root/etc/group" || echo 'docker:x:990:' >>"$root/etc/group"
    sed 's/:.*/:*:19000:0:99999:7:::/' "$root/etc/passwd" >"$root/etc/shadow"
    for tool in {ip,ip6}tables{,-save,-restore}; do ln -sf xtables-nft-multi "$root/usr/sbin/$tool"; done
    [ -e "$root/usr/bin/awk" ] || ln -s mawk "$root/usr/bin/awk"
    [ -e "$root/usr/bin/sh" ] || ln -s dash "$root/usr/bin/sh"
    mkdir -p "$root"/{share,root,srv,opt,etc/docker,usr/local/lib/poise} "$root"/var/{tmp,log,lib,cache}
    rm -rf "$root/var/run" && ln -s /run "$root/var/run"
    echo pi >"$root/etc/hostname"
    echo '127.0.0.1 localhost pi' >"$root/etc/hosts"
    printf 'a0%.0s' {1..16} >"$root/etc/machine-id"
    printf '%s\n' virtio_net overlay br_netfilter bridge veth 9pnet_virtio 9p tcp_diag udp_diag unix_diag inet_diag \
        netlink_diag af_packet_diag >"$root/etc/modules-load.d/pi.conf"
    echo '{"runtimes": {"poise": {"path": "/usr/local/lib/poise/poise-runtime"}}}' >"$root/etc/docker/daemon.json"
    # Loading a profile takes seconds here. Only runc's matters, and Docker loads that of containers itself.
    find "$root/etc/apparmor.d" -maxdepth 1 -type f ! -name runc -delete
    # Runs the script in the shared folder, then switches the machine off.
    cat >"$root/etc/systemd/system/test.service" <<'END'
[Unit]
After=docker.service systemd-modules-load.service
Wants=docker.service systemd-modules-load.service
[Service]
Type=oneshot
Environment=HOME=/root
ExecStartPre=/bin/mount -t 9p -o trans=virtio,version=9p2000.L share /share
ExecStart=-/bin/sh -c 'bash /share/test.sh >/share/output 2>&1; echo "$?" >/share/status'
ExecStopPost=/bin/systemctl poweroff --force
END
    mkdir -p "$root"/etc/systemd/system/{multi-user,sockets}.target.wants
    ln -sf ../test.service "$root/etc/systemd/system/multi-user.target.wants/"
    for unit in docker containerd dbus apparmor; do
        ln -sf "/usr/lib/systemd/system/$unit.service" "$root/etc/systemd/system/multi-user.target.wants/"
    done
    ln -sf /usr/lib/systemd/system/docker.socket "$root/etc/systemd/system/sockets.target.wants/"
    for unit in systemd-firstboot systemd-update-done ldconfig systemd-journal-catalog-update systemd-hwdb-update \
        getty@tty1 serial-getty@ttyAMA0; do
        ln -sf /dev/null "$root/etc/systemd/system/$unit.service"
    done
}

# An initial RAM disk of busybox and the few modules that find the disk.
make_initrd() { # root, kernel version, file
    local files=$1/../initrd number=100 module file
    rm -rf "$files" && mkdir -p "$files"/{bin,modules,proc,sys,dev,new}
    cp "$1/usr/bin/busybox" "$files/bin/"
    for module in virtio_mmio virtio_pci virtio_blk ext4; do
        modprobe -d "$1" -S "$2" --show-depends "$module" | awk '$1 == "insmod" {print $2}'
    done | awk '!seen[$0]++' | while read -r file; do
        number=$((number + 1))
        xz -dcf "$file" >"$files/modules/$number-$(basename "${file%.xz}")"
    done
    cat >"$files/init" <<'END'
#!/bin/busybox sh
b=/bin/busybox
$b mount -t devtmpfs dev /dev; $b mount -t proc proc /proc; $b mount -t sysfs sys /sys
for module in /modules/*; do $b insmod $module; done
i=0; while [ ! -b /dev/vda ] && [ $i -lt 100 ]; do $b sleep 0.1; i=$((i + 1)); done
$b mount -t ext4 /dev/vda /new || exec $b sh
$b mount --move /dev /new/dev; $b umount /proc /sys
exec $b switch_root /new /sbin/init
END
    chmod 755 "$files/init"
    (cd "$files" && find . | cpio -o -H newc --quiet | gzip -1) >"$3"
    rm -rf "$files"
}
