# shellcheck shell=bash
# shellcheck disable=SC2015,SC2034,SC2153 # Other parts set and use some variables; `A && B || die` is meant so.
# poise backup and poise restore. This part handles the settings and the key, and `planner volumes` or `planner backups` the data.
#
# The file is a tar archive:
#   about                    version, device and site
#   settings/                the folder /etc/poise
#   apps.json                all apps with their specifications, in the form of planner's GET /placement/latest
#   volumes/NAME/            the files of a volume
#   folders/…/, unnamed/…/   those of a folder, and of a volume without a name
#   volumes/NAME.labels      Docker's labels of a volume
#   data.json                what each of these folders is, and what was left out. Files of version 0.2 lack it

# with_backup FILE MOUNT_OPTIONS COMMAND ARGUMENT...: runs a command of `planner volumes` on the file.
with_backup() {
    local path
    path=$(readlink -f "$1")
    planner_run --mount "type=bind,\"source=${path//\"/\"\"}\",target=/backup$2" -- volumes "$3" /backup "${@:4}" </dev/null
}

command_backup() {
    local file='' words=() word into=no subject
    for word; do
        case $word in
        --volumes) into=yes ;;
        --no-volumes) words+=(--nothing) ;;
        -*) die "backup has no option $word: see poise backup --help" ;;
        *) if [ -z "$file" ] && [ $into = no ]; then file=$word; else words+=("$word"); fi ;;
        esac
    done
    [ -n "$file" ] || die "use: poise backup FILE, and --volumes APP… for the data of only these apps"
    [ ! -d "$file" ] || die "$file is a folder: name a file in it"
    [ ! -e "$file" ] || [ -f "$file" ] || die "$file is no regular file: name one on a disk"
    [ -d "$(dirname -- "$file")" ] || die "there is no folder $(dirname -- "$file"): make it, or mount its disk"
    subject="backup $(readlink -m "$file")"
    rejoin_operation "$subject"
    ask placement >/dev/null || die "planner doesn't tell the cluster's apps: see poise doctor. Nothing was saved"
    SCRATCH=$(mktemp "$file.XXXXXX") # with mode 600
    trap 'rm -f "$SCRATCH"' EXIT
    sync "$SCRATCH" "$(dirname "$file")"
    operate "$subject" words write_backup "$file" "$SCRATCH" </dev/null
}

write_backup() { # file, its name until it is whole
    local file=$1 partial=$2 folder=$OPERATION/data/backup status=0
    [[ -f $partial && ! -L $partial ]] || die "$partial is gone: is its disk mounted? Nothing was saved"
    rm -rf "$folder"
    mkdir -p "$folder/volumes"
    cp -a "$SETTINGS" "$folder/settings"
    printf 'version=%s\ndevice=%s\nsite=%s\ntime=%s\n' "$VERSION" "$(setting POISE_NAME)" "$(setting POISE_SITE)" "$(date -u +%FT%TZ)" >"$folder/about"
    ask placement >"$folder/apps.json" || die "planner doesn't tell the cluster's apps: see poise doctor. Nothing was saved"
    tar --format=posix -C "$folder" -cf "$partial" about settings apps.json volumes || die "the file can't be written: is the disk full?"
    with_backup "$partial" '' save "${words[@]}" || status=$?
    [ $status = 0 ] || [ $status = 3 ] || die "nothing was saved"
    tar -tf "$partial" >/dev/null || die "the file can't be read again: check the disk. Nothing was saved"
    # So that the user can copy it to another device.
    [ -z "${SUDO_UID:-}" ] || chown "$SUDO_UID:$SUDO_GID" "$partial"
    # The earlier file may be the only one with what this one lacks.
    [ $status = 0 ] || [ ! -e "$file" ] || file=$file.incomplete
    sync "$partial"
    mv "$partial" "$file"
    sync "$(dirname "$file")"
    if [ -e "$SETTINGS/operator/key" ]; then
        say "$file also has the settings, the operator's key and the list of apps. Copy it to another device: who has it can manage your cluster, so keep it secret."
    else
        say "$file also has the settings and the list of apps, but not the operator's key, which is on another device."
    fi
    [ $status = 0 ] || die "$file lacks data that it should have: see above"
}

# The command's container sees no file of the device by itself.
command_backups() {
    local words=() path
    while [ $# -gt 0 ]; do
        case $1 in
        --cacert=*) set -- --cacert "${1#*=}" "${@:2}"; continue ;;
        --cacert)
            [ -f "${2:-}" ] || die "--cacert needs a file with a certificate"
            path=$(readlink -f "$2")
            DOCKER_OPTIONS=(--mount "type=bind,\"source=${path//\"/\"\"}\",target=/certificate,readonly")
            words+=(--cacert /certificate)
            shift ;;
        *) words+=("$1") ;;
        esac
        shift
    done
    run_command "${words[@]}"
}

command_restore() {
    local file names=() folder archive about operator key for_data=() for_apps=() for_restic=() site='' subject
    while [ $# -gt 0 ]; do
        case $1 in
        --yes | -y) YES=yes ;;
        --without-data | --practice) for_apps+=("$1") ;;
        --replace | --on) [ $# -gt 1 ] || die "$1 needs a value"; for_data+=("$1" "$2"); shift ;;
        --at | --as | --file | --from) [ $# -gt 1 ] || die "$1 needs a value"; for_restic+=("$1=$2"); shift ;;
        -p | --project) [ $# -gt 1 ] || die "$1 needs a value"; for_restic+=("--project=$2"); shift ;;
        --with-version) for_restic+=("$1") ;;
        --site) site=yes ;;
        -*) die "restore has no option $1: see poise restore --help" ;;
        *) names+=("$1") ;;
        esac
        shift
    done
    file=${names[0]:-}
    if [ -n "$site" ] || [[ ${#for_restic[@]} -gt 0 || -n $file$PROJECT && ! -f $file && $file != */* ]]; then
        [[ " ${for_data[*]} " != *" --replace "* ]] || die "--replace is for a file of poise backup, and there is no file $file"
        rejoin_operation "$TYPED in $PWD"
        set -- "${for_restic[@]}" "${for_data[@]}" "${for_apps[@]}" ${YES:+--yes}
        [[ -n $site || " $* " != *" --practice "* ]] || die "--practice is for a whole cluster. For an app, use --as NAME"
        if [ -n "$site" ]; then restore_site "$@"; else restore_from_restic "$@"; fi
        return
    fi
    [ ${#names[@]} -le 1 ] || die "$file is a file: name only one, and write --replace before each app"
    [ -f "$file" ] || die "use: poise restore APP…, poise restore -p PROJECT, poise restore --site, or poise restore FILE with a file of poise backup"
    subject="restore $(readlink -f "$file")"
    rejoin_operation "$subject"
    folder=$(mktemp -d)
    # shellcheck disable=SC2064
    trap "rm -rf '$folder'" EXIT
    if gzip -t <"$file" 2>/dev/null; then
        # Beside it, as /tmp may be in memory.
        archive=$(mktemp "$file.XXXXXX" 2>/dev/null || mktemp -p /var/tmp)
        SCRATCH=$archive
        # shellcheck disable=SC2064
        trap "rm -rf '$folder' \"\$SCRATCH\"" EXIT
        gzip -d <"$file" >"$archive" && sync "$archive" || die "$file can't be unpacked: is the disk full?"
    else
        archive=$file
    fi
    tar -C "$folder" --occurrence=1 -xf "$archive" about settings apps.json 2>/dev/null && with_backup "$archive" ,readonly restore --check ||
        die "$file is no file of poise backup, or it is damaged. If it is compressed, unpack it first"
    [[ " ${for_data[*]} " != *" --replace "* ]] ||
        with_backup "$archive" ,readonly restore --check "${for_data[@]}" || exit
    about=$(sed -n 's/^device=//p' "$folder/about") operator=$(sed -n "s/^POISE_OPERATOR=//p" "$folder/settings/.env")
    # A site that is founded anew gets the file's key, which may be another one than that of the first founding.
    key=$(public_key "$folder")
    say "$file was saved on $about at $(sed -n 's/^time=//p' "$folder/about")."
    if has_line "$operator"$'\n'"$key" "$(setting POISE_OPERATOR)"; then
        say "It belongs to this device's cluster. The operator's key, and data and apps that are missing, will be brought back."
        [[ " ${for_data[*]} " != *" --replace "* ]] || say "With ${for_data[*]}, the apps that use this data restart with the data of that time. Their present data is set aside."
        confirm "Continue?" || die "nothing was changed"
        restore_key "$folder"
    else
        need_empty_site
        [ -e "$folder/settings/operator/key" ] || die "$file has no operator's key, because $about had none: use the backup of the device with the key"
        say "This device will get the settings and the key of $about, and recreate that cluster. Then the apps start whose data is in the file. Other devices have to be invited again."
        confirm "Continue?" || die "nothing was changed"
        sed -i "s/^POISE_OPERATOR=.*/POISE_OPERATOR=$key/" "$folder/settings/.env"
        keep_protection "$folder"
        found_again "$folder"
    fi
    operate "$subject" 'for_data for_apps' restore_file "$(readlink -f "$archive")" "$(stat -Lc '%s %Y' "$archive")" </dev/null
}

# Apps have gone on meanwhile, and nobody expects them to go back any more.
refuse_late_restore() {
    local hour=3600
    [[ -z ${INTERRUPTED_AT:-} || $((EPOCHSECONDS - INTERRUPTED_AT)) -lt $hour ]] ||
        die "the restore was interrupted for more than an hour, and has not gone on: see poise ps, and run it again"
}

restore_from_restic() { # options of planner
    local chosen
    if [[ " $*" == *" --file="* ]]; then as_operator backups fetch "$@" -- "${names[@]}"; return; fi
    chosen=$(as_operator backups fetch --choose "$@" -- "${names[@]}") || exit
    mapfile -t chosen <<<"$chosen"
    operate "$TYPED in $PWD" '' fetch_backups fetch "${chosen[@]/#/--chosen=}" "$@" -- "${names[@]}" </dev/null
}

fetch_backups() { # command of `planner backups`, argument...
    refuse_late_restore
    as_operator backups "$@"
}

restore_file() { # archive, its size and time
    local archive=$1 folder=$OPERATION/data restored volume status=0
    refuse_late_restore
    [ "$(stat -c '%s %Y' "$archive")" = "$2" ] || die "$archive is gone or has changed: is its disk mounted? Run this again"
    tar -C "$folder" --occurrence=1 -xf "$archive" apps.json
    restored=$(with_backup "$archive" ,readonly restore "${for_data[@]}") || status=$?
    [ $status = 0 ] || [ $status = 3 ] || die "no app was started. You can run this again"
    # While devices have an older version, the chain can't say where data is.
    for volume in $restored; do for_apps+=(--restored "$volume"); done
    [ -z "$restored" ] || for_apps+=(--on "$(setting POISE_NAME)")
    restore_apps "$folder" "${for_apps[@]}"
    [ $status = 0 ] || die "not all was restored: see above. You can run this again"
}

# The file's settings are those of the first founding. Isolation and encryption may have been switched since.
keep_protection() { # folder of a backup
    local isolation=off
    ! grep -qF '"isolation":true' "$1/apps.json" || isolation=on
    ! grep -qF '"encryption":true' "$1/apps.json" || sed -i '/^POISE_ENCRYPTION=/d' "$1/settings/.env"
    sed -i -e '/^POISE_ISOLATION=/d' -e "1i POISE_ISOLATION=$isolation" "$1/settings/.env"
}

need_empty_site() {
    local apps
    [ "$(ask devices | wc -l)" = 1 ] && apps=$(ask apps) && [ -z "$apps" ] ||
        die "this device is in another cluster, which has apps or other devices: run poise uninstall first, and install Poise again"
}

# Founds the site of restic's backups anew. The line has passwords, so it is never an argument.
restore_site() {
    local line found folder
    if [ -t 0 ]; then read -rsp "Recovery key, as poise backups add has printed it: " line; say ""; else read -r line || true; fi
    found=$(planner_run -- backups refound --settings "$@" <<<"$line") || exit
    if ! has_line "$found" "POISE_OPERATOR=$(setting POISE_OPERATOR)"; then
        need_empty_site
        confirm "This device recreates that cluster. Other devices have to be invited again. Continue?" || die "nothing was changed"
    fi
    folder=$(mktemp -d)
    # shellcheck disable=SC2064
    trap "rm -rf '$folder'" EXIT
    mkdir -p "$folder/settings/operator"
    head -n 1 <<<"$found" >"$folder/settings/operator/key"
    if has_line "$found" "POISE_OPERATOR=$(setting POISE_OPERATOR)"; then restore_key "$folder"; else
        # The device keeps its own settings, also its folders for data if it has some.
        [ -z "$(setting POISE_DATA)" ] || found=$(grep -v ^POISE_DATA= <<<"$found")
        found=$(tail -n +2 <<<"$found")
        { grep -vE "^($(cut -d= -f1 <<<"$found" | paste -sd '|'))=" "$SETTINGS/.env"; echo "$found"; } >"$folder/settings/.env"
        found_again "$folder"
    fi
    operate "$TYPED in $PWD" '' fetch_backups refound "$@" <<<"$line"
}

public_key() { # folder of a backup
    [ ! -e "$1/settings/operator/key" ] ||
        planner_run -v "$1/settings/operator/key:/key:ro" -- operator show --operator-key /key </dev/null
}

# A key that works stays, because the one in the backup may be revoked.
restore_key() {
    if ! has_key || ! planner_run -- operator check </dev/null >/dev/null 2>&1; then write_key "$1"; fi
}

write_key() {
    [ -e "$1/settings/operator/key" ] || return 0
    install -d -o 7700 -g 7700 -m 700 "$SETTINGS/operator"
    write_file "$SETTINGS/operator/key" 600 <"$1/settings/operator/key"
    chown 7700:7700 "$SETTINGS/operator/key"
    # So the site learns at once that this device has the key. While a site is founded anew, no service runs.
    service planner operator list >/dev/null 2>&1 || true
}

# The services forget the present site, which is empty. Everything can be repeated until the settings are written.
found_again() {
    local tag key log
    tag=$(setting POISE_TAG)
    log=$(compose down --volumes 2>&1) || die "the services can't be stopped: $log"
    write_key "$1"
    [ ! -e "$1/settings/settings.env" ] || copy_file "$1/settings/settings.env" "$SETTINGS/settings.env" 644
    # Without a folder for data, no bind mount could be restored.
    [ -z "$(setting POISE_DATA)" ] || grep -q '^POISE_DATA=.' "$1/settings/.env" ||
        { echo; grep '^POISE_DATA=' "$SETTINGS/.env"; } >>"$1/settings/.env"
    # An invitation is valid only once, and the former devices may not be there.
    grep -vE '^POISE_(TAG|INVITATION|PEERS|EXPECT)=' "$1/settings/.env" | { cat; echo POISE_EXPECT=1; echo "POISE_TAG=$tag"; } | write_file "$SETTINGS/.env" 600
    for key in $(compgen -v POISE_); do unset "$key"; done
    log=$(compose up -d --wait 2>&1) || die "the services don't start: $log"
    for _ in $(seq 120); do ! { this_device is member && this_device is present && ask placement >/dev/null 2>&1; } || return 0; sleep 1; done
    die "the cluster doesn't start: see poise doctor. Then run this again"
}

restore_apps() { # folder, options of planner
    [ -e "$SETTINGS/operator/key" ] || { say "The file has no operator's key, so the apps can't be started from here."; return; }
    planner_run -v "$1/apps.json:/apps.json:ro" -- submit --specifications /apps.json --only-missing "${@:2}" ||
        die "not all apps run: see poise ps. You can run this again"
}
