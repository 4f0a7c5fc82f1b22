# shellcheck shell=bash
# How the folder of a release is signed, and gets the sources of Debian's packages: see docs/internals/release.md.
# It needs common.sh and base.sh of the lab.

PUBLISHING=$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")

public_key_of() { echo "${1%.key}.pub"; }

# sign_file FILE KEY COMMENT: writes FILE.minisig, and verifies it with the public key. minisign may ask for a password.
sign_file() {
    local public
    public=$(public_key_of "$2")
    minisign -S -s "$2" -m "$1" -t "$3" >&2 ||
        die "can't sign with $2: it must be a secret key of minisign. If it has a password, type that on a terminal"
    minisign -V -q -p "$public" -m "$1" ||
        die "$public is not the public key of $2. To write that one, run: minisign -R -f -s $2 -p $public"
}

# check_key KEY: fails unless a release can be signed with it.
check_key() (
    checkout=$(readlink -f "$PUBLISHING/../..")
    public=$(public_key_of "$1")
    [[ $1 == *.key ]] || die "$1 must be a secret key of minisign whose name ends with .key"
    [ -f "$1" ] || die "the key $1 doesn't exist. To make a new one, run: minisign -G -s $1 -p $public"
    [[ $(readlink -f "$1") != "$checkout"/* ]] ||
        die "the key $1 is in the checkout, where it could be committed or packed: move it to another folder"
    [ -f "$public" ] || die "the public key $public is missing. To write it, run: minisign -R -s $1 -p $public"
    command -v minisign >/dev/null || apt_install minisign
    folder=$(mktemp -d)
    trap 'rm -rf "$folder"' EXIT
    echo trial >"$folder/trial"
    sign_file "$folder/trial" "$1" trial
)

# sign_folder FOLDER VERSION KEY: writes install.sh, release.pub, SHA256SUMS and its signature into a folder that has
# the *.run files of this version.
sign_folder() {
    local folder=$1 version=$2 key=$3 file
    for file in "$folder"/*.run; do
        [[ ${file##*/} =~ ^poise(-client)?-"$version"-(amd64|arm64)\.run$ ]] ||
            die "$folder must have installers of $version and no others, but there is ${file##*/}: make it anew"
    done
    rm -f "$folder"/SHA256SUMS{,.minisig}
    install -m 644 "$(public_key_of "$key")" "$folder/release.pub"
    (cd "$folder" && sha256sum -- *.run) |
        sed -e "s/@VERSION@/$version/g" -e '/^@CHECKSUMS@$/{r /dev/stdin' -e 'd}' "$PUBLISHING/install.sh" >"$folder/install.sh"
    # The report of `make qualify` is written after the signature.
    (cd "$folder" && find . -maxdepth 1 -type f ! -name SHA256SUMS ! -name qualification.md -printf '%P\0' |
        LC_ALL=C sort -z | xargs -0 sha256sum --) >"$folder/SHA256SUMS"
    sign_file "$folder/SHA256SUMS" "$key" "Poise $version"
}

# fetch_source_indexes FOLDER MIRROR: puts Debian's lists of source packages into FOLDER/lists. apt checks their
# signatures.
fetch_source_indexes() {
    local folder suite keyring=/usr/share/keyrings/debian-archive-keyring.gpg
    folder=$(readlink -m "$1")
    rm -rf "$folder"
    mkdir -p "$folder/lists/partial"
    for suite in trixie sid; do echo "deb-src [signed-by=$keyring] $2 $suite main"; done >"$folder/sources.list"
    apt_settings >"$folder/apt.conf"
    apt-get update -q --error-on=any -c "$folder/apt.conf" -o APT::Sandbox::User=root -o Acquire::GzipIndexes=false \
        -o Dir::Etc::SourceList="$folder/sources.list" -o Dir::Etc::SourceParts=- -o Dir::State::Lists="$folder/lists" \
        -o Dir::Cache="$folder" ||
        die "$2 serves no lists of source packages: set LAB_MIRROR to a mirror that does"
}
