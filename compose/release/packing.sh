# shellcheck shell=bash
# How images and installers are packed: for releases by scripts/release, and for tests and the demo by compose/images.
# It needs common.sh and base.sh of the lab.

PACKING=$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")
# Nothing else of a base system is there: add what a script in a service or in the proxy calls.
SERVICE_PACKAGES=base-files,base-passwd,libc-bin,dash,coreutils,diffutils,grep,hostname,tar,util-linux,minisign,$IMAGE_PACKAGES
# The same files then give the same archive.
REPEATABLE=(--sort=name --owner=0 --group=0 --numeric-owner)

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

# add_libraries TARGET PROGRAMS FOLDER...: copies the libraries that the programs need from the first folder that has
# them. Those in a folder that ends with / are part of the system and not copied.
add_libraries() {
    local target=$1 programs=$2 name folder new=yes; shift 2
    while [ -n "$new" ]; do
        new=
        for name in $(readelf -d "$programs"/* "$target"/* 2>/dev/null | sed -n 's/.*(NEEDED).*\[\(.*\)\]/\1/p' | sort -u); do
            [ ! -e "$target/$name" ] || continue
            for folder in "$@" ''; do [ ! -e "$folder/$name" ] || break; done
            case $folder in
            '') die "no package has the library $name" ;;
            */) ;;
            *) cp -L "$folder/$name" "$target/" && new=yes ;;
            esac
        done
    done
}

# pack_command ROOT CONTEXT: prints the folder of the command `poise` as a tar archive. Devices and laptops have
# other libraries than the images, so it brings those of ROOT along, also the one that loads them.
pack_command() (
    install=$PACKING/../install
    folder=$(mktemp -d -p /var/tmp)
    trap 'rm -rf "$folder"' EXIT
    mkdir "$folder"/{lib,portable,copyright}
    cp "$2/bin/poise" "$1"/usr/bin/{minisign,openssl,qrencode} "$folder/lib/"
    add_libraries "$folder/lib" "$folder/lib" "$2/lib" "$(echo "$1"/usr/lib/*-linux-gnu)"
    mv "$folder"/lib/ld-linux*.so.* "$folder/lib/loader"
    for file in "$1"/usr/share/doc/*/copyright; do cp "$file" "$folder/copyright/$(basename "${file%/*}")"; done
    cp -r "$install/parts" "$install/completion.bash" "$folder/"
    cp "$install/launcher" "$folder/poise"
    cp "$install/poise" "$folder/portable/"
    chmod 755 "$folder"/{poise,lib/loader,portable/poise}
    tar -C "$folder" "${REPEATABLE[@]}" --mtime="@${SOURCE_DATE_EPOCH:-1}" --mode=a+rX,go-w -c .
)

# pack_installer FOLDER VERSION FILE: writes the installer FILE. FOLDER has the images and the command, and gets the
# files of compose/install.
pack_installer() {
    local payload=$1 version=$2 file=$3 lines checksum
    cp -r "$PACKING/../install/." "$PACKING/../device.yaml" "$payload/"
    echo "$version" >"$payload/VERSION"
    rm "$payload"/{poise,launcher,completion.bash}
    tar -C "$payload" "${REPEATABLE[@]}" --mtime="@${SOURCE_DATE_EPOCH:-1}" -cf "$file.tar" .
    lines=$(($(wc -l <"$PACKING/stub.sh") + 1))
    checksum=$(sha256sum <"$file.tar")
    sed -e "s/@VERSION@/$version/; s/@NAME@/${file##*/}/; s/@LINES@/$lines/; s/@CHECKSUM@/${checksum%% *}/" "$PACKING/stub.sh" |
        cat - "$file.tar" >"$file.partial"
    chmod 755 "$file.partial"
    mv "$file.partial" "$file"
    rm "$file.tar"
}
