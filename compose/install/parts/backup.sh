# shellcheck shell=bash
# shellcheck disable=SC2015,SC2034,SC2153 # Other parts set and use some variables; `A && B || die` is meant so.
# poise backup FILE [--volumes APP...]: saves this device's settings, the operator's key, the site's apps and chosen volumes.
# poise restore FILE [--yes] [--without-data]: brings back what is missing of them.
#
# The file is a tar archive:
#   about                    version, device and site
#   settings/                the folder /etc/poise
#   apps.json                where each app runs, with its specification, as planner answers GET /placement/latest
#   volumes/NAME.labels      Docker's labels of a volume
#   volumes/NAME/            its files

# Only the POSIX format has room for extended attributes.
TAR=(tar --format=posix --numeric-owner --acls --xattrs '--xattrs-include=*')
# Options for planner: which volumes of the file are on this device, and whether apps may start without their data.
RESTORED=()

placement() {
    local pid
    pid=$(docker inspect -f '{{.State.Pid}}' poise-planner)
    curl -sf --max-time 30 --unix-socket "/proc/$pid/root/run/poise/planner/planner.sock" http://poise/placement/latest
}

backup() {
    local file='' apps=() word into=no folder partial volume mountpoint count=0
    for word; do
        case $word in
        --volumes) into=yes ;;
        -*) die "backup has no option $word: use poise backup FILE --volumes APP…" ;;
        *) if [ -z "$file" ] && [ $into = no ]; then file=$word; else apps+=("$word"); fi ;;
        esac
    done
    [ -n "$file" ] || die "use: poise backup FILE, and --volumes APP… to include the volumes of these apps"
    [ ! -d "$file" ] || die "$file is a folder: name a file in it"
    folder=$(mktemp -d)
    partial=$(mktemp "$file.XXXXXX") # with mode 600
    # shellcheck disable=SC2064
    trap "rm -rf '$folder' '$partial'" EXIT
    mkdir "$folder/volumes"
    cp -a "$SETTINGS" "$folder/settings"
    printf 'version=%s\ndevice=%s\nsite=%s\ntime=%s\n' "$(cat "$HERE/VERSION")" "$(setting POISE_NAME)" "$(setting POISE_SITE)" "$(date -u +%FT%TZ)" >"$folder/about"
    placement >"$folder/apps.json" || die "planner doesn't tell the site's apps: see poise doctor. Nothing was saved"
    for word in "${apps[@]}"; do
        find_app "$word"
        word=$APP
        mapfile -t found < <(docker volume ls -q --filter "label=poise.app=$word")
        [ ${#found[@]} -gt 0 ] || die "$word has no volumes on this device: run the backup on the device that runs it (poise ps). Nothing was saved"
        for volume in "${found[@]}"; do
            docker volume inspect -f '{{range $key, $value := .Labels}}{{println $key $value}}{{end}}' "$volume" >"$folder/volumes/$volume.labels"
        done
    done
    tar --format=posix -C "$folder" -cf "$partial" about settings apps.json volumes || die "the file can't be written: is the disk full?"
    for word in "$folder"/volumes/*.labels; do
        [ -e "$word" ] || continue
        volume=$(basename "$word" .labels)
        note "Saving the volume $volume"
        mountpoint=$(docker volume inspect -f '{{.Mountpoint}}' "$volume")
        # Status 1 means that a file changed meanwhile.
        "${TAR[@]}" -C "$mountpoint" --sparse --warning=no-file-changed --transform "flags=rh;s,^\.,volumes/$volume," -rf "$partial" . || [ $? = 1 ] ||
            die "the volume $volume can't be saved: see the message above. Nothing was saved"
        count=$((count + 1))
    done
    tar -tf "$partial" >/dev/null || die "the file can't be read again: check the disk. Nothing was saved"
    # So that the user can copy it to another device.
    [ -z "${SUDO_UID:-}" ] || chown "$SUDO_UID:$SUDO_GID" "$partial"
    sync "$partial"
    mv "$partial" "$file"
    sync "$(dirname "$file")"
    say "$file has the settings, the operator's key, the list of apps, and the files of $count volume(s). Copy it to another device: who has it can manage your site, so keep it secret."
}

restore() {
    local file='' word folder about operator
    for word; do
        case $word in
        --yes | -y) YES=yes ;;
        --without-data) RESTORED+=("$word") ;;
        -*) die "restore has no option $word: use poise restore FILE" ;;
        *) file=$word ;;
        esac
    done
    [ -f "$file" ] || die "use: poise restore FILE, with a file of poise backup"
    folder=$(mktemp -d)
    # shellcheck disable=SC2064
    trap "rm -rf '$folder'" EXIT
    tar -C "$folder" --exclude='volumes/*/*' -xf "$file" about settings apps.json volumes 2>/dev/null || die "$file is no file of poise backup, or it is damaged"
    about=$(sed -n 's/^device=//p' "$folder/about") operator=$(sed -n "s/^POISE_OPERATOR=//p" "$folder/settings/.env")
    say "$file was saved on $about at $(sed -n 's/^time=//p' "$folder/about")."
    if [ "$operator" = "$(setting POISE_OPERATOR)" ]; then
        say "It belongs to this device's site. The operator's key, and volumes and apps that are missing, will be brought back."
        confirm "Continue?" || die "nothing was changed"
        restore_key "$folder"
    else
        [ "$(service planner nodes --json | fields name | wc -l)" = 1 ] && [ -z "$(service planner apps --json | fields name)" ] ||
            die "this device is in another site, which has apps or other devices: run poise uninstall first, and install Poise again"
        [ -e "$folder/settings/operator/key" ] || die "$file has no operator's key, because $about had none: use the backup of the device with the key"
        say "This device will get the settings and the key of $about, and found the site anew. Then the apps start whose data is in the file. Other devices have to be invited again."
        confirm "Continue?" || die "nothing was changed"
        found_again "$folder"
    fi
    restore_volumes "$folder" "$file"
    restore_apps "$folder"
}

restore_key() {
    [ -e "$1/settings/operator/key" ] || return 0
    install -d -o 7700 -g 7700 -m 700 "$SETTINGS/operator"
    write_file "$SETTINGS/operator/key" 600 <"$1/settings/operator/key"
    chown 7700:7700 "$SETTINGS/operator/key"
}

# The services forget the present site, which is empty. Everything can be repeated until the settings are written.
found_again() {
    local tag key log
    tag=$(setting POISE_TAG)
    log=$(compose down --volumes 2>&1) || die "the services can't be stopped: $log"
    restore_key "$1"
    [ ! -e "$1/settings/settings.env" ] || copy_file "$1/settings/settings.env" "$SETTINGS/settings.env" 644
    # An invitation is valid only once, and the former devices may not be there.
    grep -vE '^POISE_(TAG|INVITATION|PEERS|EXPECT)=' "$1/settings/.env" | { cat; echo POISE_EXPECT=1; echo "POISE_TAG=$tag"; } | write_file "$SETTINGS/.env" 600
    for key in $(compgen -v POISE_); do unset "$key"; done
    log=$(compose up -d --wait 2>&1) || die "the services don't start: $log"
    for _ in $(seq 120); do ! is_member || return 0; sleep 1; done
    die "the site doesn't start: see poise doctor. Then run this again"
}

restore_volumes() { # folder, file
    local labels volume options key value mountpoint
    for labels in "$1"/volumes/*.labels; do
        [ -e "$labels" ] || continue
        volume=$(basename "$labels" .labels)
        RESTORED+=(--restored "$volume")
        mountpoint=$(docker volume inspect -f '{{.Mountpoint}}' "$volume" 2>/dev/null) || mountpoint=
        if [ -n "$mountpoint" ] && [ -n "$(ls -A "$mountpoint")" ] && [ ! -e "$STATE/restoring-$volume" ]; then
            say "The volume $volume exists and is not changed. To replace it, remove its app and run: sudo docker volume rm $volume"
            continue
        fi
        note "Restoring the volume $volume"
        : >"$STATE/restoring-$volume"
        options=()
        while read -r key value; do
            case $key in poise.app) options+=(--label "$key=$value") ;; poise.site) options+=(--label "$key=$(setting POISE_SITE)") ;; esac
        done <"$labels"
        docker volume create "${options[@]}" "$volume" >/dev/null
        mountpoint=$(docker volume inspect -f '{{.Mountpoint}}' "$volume")
        "${TAR[@]}" -C "$mountpoint" --strip-components=2 -xpf "$2" "volumes/$volume/" || die "the volume $volume can't be restored: see the message above"
        sync -f "$mountpoint"
        rm "$STATE/restoring-$volume"
    done
}

restore_apps() {
    [ -e "$SETTINGS/operator/key" ] || { say "The file has no operator's key, so the apps can't be started from here."; return; }
    planner_run -v "$1/apps.json:/apps.json:ro" -- submit --specifications /apps.json --on "$(setting POISE_NAME)" --only-missing "${RESTORED[@]}" ||
        die "not all apps run: see poise ps. You can run this again"
}
