# shellcheck shell=bash
# How images and installers are packed: for releases by scripts/release, and for tests and the demo by compose/images.
# It needs common.sh and base.sh of the lab.

PACKING=$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")
# Nothing else of a base system is there: add what a script in a service or in the proxy calls.
SERVICE_PACKAGES=base-files,base-passwd,libc-bin,dash,coreutils,diffutils,grep,hostname,tar,util-linux,minisign,$IMAGE_PACKAGES
# The same files then give the same archive.
REPEATABLE=(--sort=name --owner=0 --group=0 --numeric-owner)

# service_root ARCHITECTURE FOLDER: makes the lowest layer of the services' images, with licences and package records.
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
        rm -rf ./etc/{apt,hostname,fstab,resolv.conf} ./usr/lib/*/gconv ./var/{cache,lib/apt,log}/* ./dev/* ./tmp/*
        find var/lib/dpkg -mindepth 1 -maxdepth 1 ! -path "$PACKAGE_RECORDS" -exec rm -r {} +
        rm "$PACKAGE_RECORDS"/*.md5sums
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

# sources_note CONTROL_FILE...: prints where the sources of these Debian packages are, and of what is linked into them.
sources_note() {
    cat <<'END'
Poise is free software under the Apache License 2.0: see LICENSE. It brings programs and libraries of Debian, which
have their own licences. Some of them are under the GPL or the LGPL, so you have a right to their source code.

The folder of a published release has that code in poise-VERSION-sources.tar, and the licences in
poise-VERSION-licences.tar.gz. Kernel modules come as source code already. If you have built Poise yourself, fetch a
package with `apt-get source NAME=VERSION` from Debian 13 or sid, or from Debian's archive of snapshots.

This copy was packed from these source packages:

END
    awk 'function flush() { if (name != "") print name "=" (source_version != "" ? source_version : version) }
        FNR == 1 { flush(); source_version = "" }
        /^Package: / { name = $2 }
        /^Version: / { version = $2 }
        /^Source: / { name = $2; source_version = $3; gsub(/[()]/, "", source_version) }
        /^(Static-)?Built-Using: / { sub(/^[^ ]* /, ""); gsub(/[ ()]/, ""); gsub(/,/, "\n"); print }
        END { flush() }' "$@" | LC_ALL=C sort -u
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
    cp -r "$1/usr/share/common-licenses" "$folder/copyright/"
    sources_note "$1/$PACKAGE_RECORDS"/* >"$folder/SOURCES"
    cp -r "$install/parts" "$install/completion.bash" "$PACKING/../../LICENSE" "$folder/"
    cp "$install/launcher" "$folder/poise"
    cp "$install/poise" "$folder/portable/"
    chmod 755 "$folder"/{poise,lib/loader,portable/poise}
    tar -C "$folder" "${REPEATABLE[@]}" --mtime="@${SOURCE_DATE_EPOCH:-1}" --mode=a+rX,go-w -c .
)

# pack_installer FOLDER VERSION FILE: writes the installer FILE. FOLDER has the images and the command, and gets the
# files of compose/install.
pack_installer() {
    cp -r "$PACKING/../install/." "$PACKING/../device.yaml" "$1/"
    rm "$1"/{poise,launcher,completion.bash}
    write_run_file "$@"
}

# pack_client FOLDER VERSION FILE: the same for a laptop. FOLDER has the command, but no images.
pack_client() {
    cp -r "$PACKING"/../install/{install,parts} "$1/"
    # `poise` knows a device's installer by these words.
    write_run_file "$@" 's/on a device: sudo/on a laptop:/; s/sudo sh/sh/'
}

# write_run_file FOLDER VERSION FILE [SED SCRIPT FOR THE STUB]: writes a script that unpacks FOLDER and runs `install`.
write_run_file() {
    local payload=$1 version=$2 file=$3 lines checksum
    echo "$version" >"$payload/VERSION"
    cp "$PACKING/../../LICENSE" "$payload/"
    # The command's note names all packages of the services' images. A release has a longer one.
    [ -f "$payload/SOURCES" ] || tar -xzf "$payload/command.tar.gz" -C "$payload" ./SOURCES
    tar -C "$payload" "${REPEATABLE[@]}" --mtime="@${SOURCE_DATE_EPOCH:-1}" -cf "$file.tar" .
    lines=$(($(wc -l <"$PACKING/stub.sh") + 1))
    checksum=$(sha256sum <"$file.tar")
    sed -e "s/@VERSION@/$version/; s/@NAME@/${file##*/}/; s/@LINES@/$lines/; s/@CHECKSUM@/${checksum%% *}/" \
        -e "${4:-}" "$PACKING/stub.sh" | cat - "$file.tar" >"$file.partial"
    chmod 755 "$file.partial"
    mv "$file.partial" "$file"
    rm "$file.tar"
}
