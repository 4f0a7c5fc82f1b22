# shellcheck shell=bash
# Starts and stops devices. A device has its own namespaces, and an overlay over the shared base as its file system. Its files
# and Docker's data are in LAB_DIR/<name>, and stay there after a power cut.

devices() { [ ! -d "$LAB_DIR" ] || find "$LAB_DIR" -mindepth 2 -maxdepth 2 -name upper -printf '%P\n' | sed 's,/.*,,' | sort -V; }
devices_up() { local name; for name in $(devices); do ! is_up "$name" || echo "$name"; done; }

# choose LIST NAME: the entry of a comma-separated list for this device. The entries take turns: pi1 has the first one.
choose() {
    local entries
    IFS=, read -ra entries <<<"$1"
    [ "$2" = builder ] && echo "${entries[0]}" || echo "${entries[($(number "$2") - 1) % ${#entries[@]}]}"
}

# Docker's version and image store of a device. They stay the same as long as its disk exists.
engine_of() { if [ -f "$LAB_DIR/$1/engine" ]; then command cut -d' ' -f1 "$LAB_DIR/$1/engine"; else choose "$LAB_ENGINE" "$1"; fi; }
store_of() { if [ -f "$LAB_DIR/$1/engine" ]; then command cut -d' ' -f2 "$LAB_DIR/$1/engine"; else choose "$LAB_STORE" "$1"; fi; }

need_name() {
    [[ $1 =~ ^(pi[1-9][0-9]?|builder)$ ]] ||
        die "$2: '$1' is not a device name: use pi1, pi2, ... (see lab status)"
}
need_device() {
    need_name "$1" "$2"
    [ -d "$LAB_DIR/$1" ] || die "$2: $1 does not exist: start it with lab boot $1"
}
need_up() {
    need_name "$1" "$2"
    is_up "$1" || die "$2: $1 is not running: start it with lab boot $1"
}

# Files that identify a process contain its ID, start time and the machine's boot ID, because the system can use the same
# process ID again.
start_time() {
    local stat fields
    stat=$(cat "/proc/$1/stat" 2>/dev/null) || return 1
    read -ra fields <<<"${stat##*) }"
    [ "${fields[0]}" != Z ] && echo "${fields[19]}"
}
remember() { echo "$1 $(start_time "$1") $(cat /proc/sys/kernel/random/boot_id)" >"$2.new" && mv "$2.new" "$2"; }
is_running() {
    local pid start boot
    [ -f "$1" ] && read -r pid start boot <"$1" &&
        [ "$boot" = "$(cat /proc/sys/kernel/random/boot_id)" ] && [ "$start" = "$(start_time "$pid")" ]
}
pid_at() { command cut -d' ' -f1 "$1"; }
pid_of() { pid_at "$LAB_DIR/$1/pid"; }
is_up() { is_running "$LAB_DIR/$1/pid"; }

last_output() { tail -n 1 "$LAB_DIR/$1/console.log" 2>/dev/null; }

start_device() {
    local name=$1 dir=$LAB_DIR/$1 engine store starter pid
    if is_busy "$name"; then die "$name: processes of its last run still exist: run lab down $name first"; fi
    engine=$(engine_of "$name") store=$(store_of "$name")
    mkdir -p "$dir"/{upper,work,root,docker}
    echo "$engine $store" >"$dir/engine"
    rm -f "$dir/pid"
    remove_group "$name"
    make_group "$name"
    apply_limit "$name"
    (
        join_group "$name"
        [ -z "${LOCK:-}" ] || exec {LOCK}<&-
        # The caller's TMPDIR may not exist in the device.
        unset TMPDIR
        exec setsid unshare --mount --pid --uts --ipc --net --cgroup --fork --propagation private \
            bash "$HERE/device-init" "$name" "$dir" "$(base_dir "$engine")" "$(address "$name")" "$LAB_NET" "$store" "$LAB_INIT" \
            </dev/null >"$dir/console.log" 2>&1
    ) &
    starter=$!
    wait_for has_begun "$dir" "$starter"
    [ -s "$dir/pid.init" ] || die "$name did not start ($(last_output "$name")): see $dir/console.log"
    pid=$(cat "$dir/pid.init")
    rm "$dir/pid.init"
    remember "$pid" "$dir/pid"
    to_leaf "$name" "$starter"
    plug_in "$name" "$pid" || { kill_device "$name"; die "$name has no network: see the message above, then run lab boot $name"; }
    wait_for has_answered "$name" "$pid" || die "$name: Docker does not answer: see $dir/upper/var/log/dockerd.log"
    is_up "$name" || die "$name ended while starting ($(last_output "$name")): see $dir/console.log"
}
has_begun() { [ -s "$1/pid.init" ] || ! kill -0 "$2" 2>/dev/null; }
has_answered() {
    ! is_up "$1" || nsenter -t "$2" -m -r curl -sf --max-time 10 --unix-socket /run/docker.sock http://docker/_ping >/dev/null 2>&1
}
is_gone() { ! is_up "$1" && ! is_busy "$1"; }

# Ends the first process of a device. The kernel then ends all others. If `lab up` was interrupted, only their group is known.
kill_device() {
    ! is_up "$1" || kill -KILL "$(pid_of "$1")"
    wait_for is_emptied "$1" || { info "$1 does not end: look for processes in state D with: ps -eo pid,stat,comm"; return 1; }
    rm -f "$LAB_DIR/$1/pid"
}

stop_device() {
    if [ "$(cat "/proc/$(pid_of "$1")/comm")" = systemd ]; then run_in "$1" systemctl poweroff || true; else kill -TERM "$(pid_of "$1")"; fi
    wait_for is_gone "$1" || die "$1 did not shut down within five minutes: cut its power with lab kill $1"
    rm -f "$LAB_DIR/$1/pid"
}

retire_device() { kill_device "$1" && remove_group "$1"; }
remove_device() { retire_device "$1" && rm -rf "${LAB_DIR:?}/$1"; }

# enter_device NAME COMMAND...: runs a command in the device, with its limits. The command ends when the caller ends.
enter_device() {
    local name=$1; shift
    join_group "$name"
    exec nsenter -t "$(pid_of "$name")" -m -p -u -i -n -C -r -w \
        setpriv --pdeathsig TERM \
        env -i PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/root \
        LANG=C.UTF-8 TERM="${TERM:-dumb}" "$@"
}
run_in() { (enter_device "$@"); }
