#!/bin/sh
# Downloads the installer of Poise @VERSION@ for this computer's CPU, checks it, and starts it:
#
#   curl -fsSL ADDRESS/install.sh | sudo sh -s ADDRESS [OPTION...]
#
# ADDRESS is where the folder of the release is served. The options are those of the installer: see --help. With
# --client it installs only the command `poise`, and needs no sudo.
#
# Only the last line runs anything, so a download of this script that is cut short does nothing.
VERSION=@VERSION@
KEPT=/var/lib/poise-install
CHECKSUMS='
@CHECKSUMS@
'

die() {
    echo "install.sh: $*" >&2
    exit 1
}

installer_name() { # options of the installer
    case $(uname -s)-$(uname -m) in
    Linux-aarch64) cpu=arm64 ;;
    Linux-x86_64) cpu=amd64 ;;
    Linux-*) die "the CPU is $(uname -m), but Poise needs a 64-bit system on arm64 or amd64" ;;
    *) die "this is not Linux: use the portable client, a bash script in the release's folder" ;;
    esac
    case " $* " in
    *" --client "*) echo "poise-client-$VERSION-$cpu.run" ;;
    *) echo "poise-$VERSION-$cpu.run" ;;
    esac
}

has_checksum() { # file, checksum
    [ -f "$1" ] && [ "$(sha256sum <"$1")" = "$2  -" ]
}

download() { # address, file
    echo "… Downloading ${2##*/}" >&2
    if command -v curl >/dev/null; then
        curl -fSL --progress-bar --retry 3 --connect-timeout 20 --speed-limit 1 --speed-time 60 -o "$2" "$1"
    else
        # Without a terminal, the progress would take hundreds of lines.
        if [ -t 2 ]; then progress=--show-progress; else progress=--no-verbose; fi
        wget --no-verbose "$progress" --tries 3 --timeout 60 -O "$2" "$1"
    fi
}

main() {
    set -eu
    case ${1:-} in
    http://?* | https://?*) address=${1%/} ;;
    *) die "name the address of the release once more: curl -fsSL ADDRESS/install.sh | sudo sh -s ADDRESS" ;;
    esac
    address=${address%/install.sh}
    shift
    name=$(installer_name "$@")
    checksum=$(echo "$CHECKSUMS" | awk -v name="$name" '$2 == name { print $1 }')
    [ -n "$checksum" ] || die "this release has no $name: ask its publisher for it, or build it with make release"
    if [ "${name#poise-client-}" = "$name" ]; then
        case " $* " in
        *" --help "* | *" -h "*) ;;
        *) [ "$(id -u)" = 0 ] || die "this needs root: end the line with | sudo sh -s $address" ;;
        esac
        if has_checksum "$KEPT/poise-$VERSION.run" "$checksum"; then exec sh "$KEPT/poise-$VERSION.run" "$@"; fi
        # Nothing has checked this script, but an installed Poise has a key with which it can check a release.
        [ ! -e "$KEPT/installed" ] ||
            die "nothing was changed, because this device has another build of Poise: use poise upgrade $address"
    fi
    folder=$(mktemp -d "${TMPDIR:-/var/tmp}/poise.XXXXXX")
    trap 'rm -rf "$folder"' EXIT
    trap 'exit 130' HUP INT TERM
    download "$address/$name" "$folder/$name" || die "nothing was changed, because $address/$name can't be downloaded"
    has_checksum "$folder/$name" "$checksum" ||
        die "nothing was changed, because $name is incomplete or altered: try again, or tell its publisher"
    sh "$folder/$name" "$@"
}

{ main "$@"; }
