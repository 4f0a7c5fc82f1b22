# shellcheck shell=bash
# SD cards. A card is a sparse image in LAB_DIR/<name>/card, which card.c serves as a slow file. The device itself
# mounts that file through a loop device (device-init), so the file system and its page cache end with the device.

CARD_MB_PER_SECOND=20
# Seen from the device.
CARD_FILLER=/var/lib/docker/lab-filler

card_dir() { echo "$LAB_DIR/$1/card"; }
has_card() { [ -f "$(card_dir "$1")/image" ]; }
card_program() { echo "$LAB_CACHE/card-$(cksum <"$HERE/card.c" | command cut -d' ' -f1)"; }

# Installs the programs that cards need, and compiles card.c.
prepare_cards() {
    local tool program missing=()
    [[ -c /dev/fuse && -c /dev/loop-control ]] || die "cards need FUSE and loop devices: run modprobe -a fuse loop"
    for tool in gcc:gcc mkfs.ext4:e2fsprogs mkfs.xfs:xfsprogs mkfs.btrfs:btrfs-progs; do
        command -v "${tool%:*}" >/dev/null || missing+=("${tool#*:}")
    done
    [ -d /usr/include/fuse3 ] || missing+=(libfuse3-dev libc6-dev)
    [ ${#missing[@]} = 0 ] || apt_install "${missing[@]}"
    program=$(card_program)
    [ ! -x "$program" ] || return 0
    gcc -O2 -Wall -I/usr/include/fuse3 -o "$program.$$" "$HERE/card.c" -lfuse3 || die "can't compile card.c: see above"
    mv "$program.$$" "$program"
}

# make_card NAME FILE_SYSTEM:SIZE
make_card() {
    local dir options=()
    dir=$(card_dir "$1")
    mkdir -p "$dir"
    rm -f "$dir/image.new"
    truncate -s "$(bytes_of "${2#*:}")" "$dir/image.new"
    # Otherwise ext4 would keep the card busy with its inode tables for minutes.
    [ "${2%:*}" != ext4 ] || options=(-E "lazy_itable_init=0,lazy_journal_init=0")
    "mkfs.${2%:*}" -q "${options[@]}" "$dir/image.new" >/dev/null || return
    touch "$dir/file"
    echo "$CARD_MB_PER_SECOND" >"$dir/speed"
    mv "$dir/image.new" "$dir/image"
}

insert_card() {
    local dir
    dir=$(card_dir "$1")
    # A device that has shut itself down still has its card.
    eject_card "$1"
    rm -f "$dir/off"
    "$(card_program)" "$dir" {LOCK}<&- || die "$1: its card does not start: see above"
}

# From now on all that the device writes is lost, and so is all that it has not synced.
cut_card_power() { ! has_card "$1" || touch "$(card_dir "$1")/off"; }

# Waits until the kernel has let go of the card of a device that has ended.
eject_card() {
    has_card "$1" || return 0
    rm -f "$(card_dir "$1")"/{stalled,worn}
    wait_for is_unmounted "$(card_dir "$1")/file" || { info "the card of $1 is still in use: see losetup"; return 1; }
}
is_unmounted() { ! grep -qF " $(readlink -f "${1%/*}")/file " /proc/self/mountinfo || umount "$1" 2>/dev/null; }

# Leaves no free block, not even for root. Large pieces are only reserved, which takes no time on a slow card.
fill_card() {
    # shellcheck disable=SC2016
    run_in "$1" sh -c 'touch "$0" && for size in 256M 16M 1M 64K 4K; do
        while fallocate -o "$(stat -c %s "$0")" -l $size "$0" 2>/dev/null; do :; done
    done' "$CARD_FILLER"
}

card() {
    local dir
    need_device "${1:-}" card
    has_card "$1" || die "card: $1 has no SD card: run lab down $1, and then LAB_CARD=ext4:8g lab boot $1"
    dir=$(card_dir "$1")
    case ${2:-}:$# in
    stall:2) touch "$dir/stalled" ;;
    resume:2) rm -f "$dir/stalled" ;;
    read-only:2) touch "$dir/worn" ;;
    fill:2) need_up "$1" card && fill_card "$1" ;;
    free:2) need_up "$1" card && run_in "$1" rm -f "$CARD_FILLER" ;;
    speed:3)
        [[ $3 =~ ^[0-9]{1,4}$ ]] || die "card: $3 is not a speed: give MB a second, such as 20, or 0 for no limit"
        echo "$3" >"$dir/speed.new"
        mv "$dir/speed.new" "$dir/speed" ;;
    *) die "card: use lab card $1 stall, resume, read-only, fill, free, or speed MB" ;;
    esac
}
