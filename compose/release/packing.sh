# shellcheck shell=bash
# How images and installers are packed: for releases by scripts/release, and for tests and the demo by compose/images.
# It needs common.sh and base.sh of the lab.

PACKING=$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")
# Nothing else of a base system is there: add what a script in a service or in the proxy calls.
SERVICE_PACKAGES=base-files,base-passwd,libc-bin,dash,coreutils,diffutils,grep,hostname,tar,util-linux,$IMAGE_PACKAGES

# service_root ARCHITECTURE FOLDER: makes the lowest layer of the services' images, with the licences of its packages.
service_root() {
    local file
    DEBIAN_ARCHITECTURE=$1 debian_root trixie "$2" "$SERVICE_PACKAGES" --dpkgopt='path-include=/usr/share/doc/*/copyright'
    (
        cd "$2" || exit
        # Files that packages write when they are installed.
        for file in passwd group; do cp "usr/share/base-passwd/$file.master" "etc/$file"; done
        cp usr/share/libc-bin/nsswitch.conf etc/
        rmdir var/run
        ln -s ../run var/run
        find usr/share/ca-certificates -name '*.crt' | sort | xargs cat >etc/ssl/certs/ca-certificates.crt
        # Files of this machine, and what the services don't need.
        rm -rf ./etc/{apt,hostname,fstab,resolv.conf} ./usr/lib/*/gconv ./var/{cache,lib/apt,lib/dpkg,log}/* ./dev/* ./tmp/*
    )
}

# pack_installer FOLDER VERSION FILE: writes the installer FILE. FOLDER has the images, and gets the files of compose/install.
pack_installer() {
    local payload=$1 version=$2 file=$3 lines checksum
    cp -r "$PACKING/../install/." "$PACKING/../device.yaml" "$payload/"
    echo "$version" >"$payload/VERSION"
    tar -C "$payload" --sort=name --owner=0 --group=0 --numeric-owner --mtime="@${SOURCE_DATE_EPOCH:-1}" -cf "$file.tar" .
    lines=$(($(wc -l <"$PACKING/stub.sh") + 1))
    checksum=$(sha256sum <"$file.tar")
    sed -e "s/@VERSION@/$version/; s/@NAME@/${file##*/}/; s/@LINES@/$lines/; s/@CHECKSUM@/${checksum%% *}/" "$PACKING/stub.sh" |
        cat - "$file.tar" >"$file.partial"
    chmod 755 "$file.partial"
    mv "$file.partial" "$file"
    rm "$file.tar"
}
