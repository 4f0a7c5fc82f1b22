# shellcheck shell=bash
# Starts and stops devices. A device has its own namespaces, and an overlay over the shared base as its file system. Its files
# and Docker's data are in LAB_DIR/<name> or on its SD card, and stay there after a power cut.

devices() { [ ! -d "$LAB_DIR" ] || find "$LAB_DIR" -mindepth 2 -maxdepth 2 -name engine -printf '%P\n' | sed 's,/.*,,' | sort -V; }
devices_up() { local name; for name in $(devices); do ! is_up "$name" || echo "$name"; done; }

# choose LIST NAME: the entry of a comma-separated list for this device. The entries take turns: pi1 has the first one.
choose() {
    local entries
    IFS=, read -ra entries <<<"$1"
    echo "${entries[($(number "$2") - 1) % ${#entries[@]}]}"
}

# Docker's version and image store of a device. They stay the same as long as its disk exists.
engine_of() { if [ -f "$LAB_DIR/$1/engine" ]; then command cut -d' ' -f1 "$LAB_DIR/$1/engine"; else choose "$LAB_ENGINE" "$1"; fi; }
store_of() { if [ -f "$LAB_DIR/$1/engine" ]; then command cut -d' ' -f2 "$LAB_DIR/$1/engine"; else choose "$LAB_STORE" "$1"; fi; }

# hardware_of NAME card|aes|uptime|memory: what LAB_CARD, LAB_AES, LAB_UPTIME or LAB_MEMORY gave the device when it
# was made.
hardware_of() {
    local variable=LAB_${2^^}
    local -A plain=([card]=none [aes]=yes [uptime]=0 [memory]=0)
    if [ -f "$LAB_DIR/$1/hardware/$2" ]; then
        cat "$LAB_DIR/$1/hardware/$2"
    elif [ -f "$LAB_DIR/$1/engine" ]; then
        echo "${plain[$2]}"
    else
        choose "${!variable}" "$1"
    fi
}

# The file engine is written last: with it the device exists.
make_device() {
    local dir=$LAB_DIR/$1 part value
    mkdir -p "$dir/hardware"
    for part in card aes uptime memory; do
        value=$(hardware_of "$1" $part)
        echo "$value" >"$dir/hardware/$part"
    done
    echo "0 $(bytes_of "$(hardware_of "$1" memory)")" >"$dir/limit"
    value=$(hardware_of "$1" card)
    [ "$value" = none ] || make_card "$1" "$value" || { rm -rf "$dir"; die "$1: can't make the card $value: see above"; }
    echo "$(choose "$LAB_ENGINE" "$1") $(choose "$LAB_STORE" "$1")" >"$dir/engine"
}

need_name() {
    [[ $1 =~ ^pi[1-9][0-9]?$ ]] ||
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
# identify PID: sets IDENTITY to that line, and fails if the process has ended. Each `lab exec` runs this, so it starts
# no process.
identify() {
    local stat fields boot
    IDENTITY=$1
    read -r stat 2>/dev/null <"/proc/$1/stat" || return 1
    read -ra fields <<<"${stat##*) }"
    read -r boot </proc/sys/kernel/random/boot_id
    [ "${fields[0]}" != Z ] && IDENTITY="$1 ${fields[19]} $boot"
}
remember() {
    identify "$1" || true
    echo "$IDENTITY" >"$2.new" && mv "$2.new" "$2"
}
is_running() {
    local line
    [ -f "$1" ] && read -r line <"$1" && identify "${line%% *}" && [ "$line" = "$IDENTITY" ]
}
pid_at() { command cut -d' ' -f1 "$1"; }
pid_of() { pid_at "$LAB_DIR/$1/pid"; }
is_up() { is_running "$LAB_DIR/$1/pid"; }

last_output() { tail -n 1 "$LAB_DIR/$1/console.log" 2>/dev/null; }

start_device() {
    local name=$1 dir=$LAB_DIR/$1 engine store starter pid uptime clocks=()
    if is_busy "$name"; then die "$name: processes of its last run still exist: run lab down $name first"; fi
    engine=$(engine_of "$name") store=$(store_of "$name")
    [ -f "$dir/engine" ] || make_device "$name"
    ! has_card "$name" || insert_card "$name"
    uptime=$(($(hardware_of "$name" uptime) * 86400))
    [ $uptime = 0 ] || clocks=(--time --monotonic "$uptime" --boottime "$uptime")
    rm -f "$dir/pid"
    remove_group "$name"
    make_group "$name"
    apply_limit "$name"
    (
        join_group "$name"
        [ -z "${LOCK:-}" ] || exec {LOCK}<&-
        # The caller's TMPDIR may not exist in the device.
        unset TMPDIR
        exec setsid unshare --mount --pid --uts --ipc --net --cgroup "${clocks[@]}" --fork --propagation private \
            bash "$HERE/device-init" "$name" "$dir" "$(base_dir "$engine")" "$(address "$name")" "$LAB_NET" "$store" "$LAB_INIT" \
            "$(hardware_of "$name" aes)" "$(bytes_of "$(hardware_of "$name" memory)")" \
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
    wait_for has_answered "$name" "$pid" || die "$name: Docker does not answer: see lab exec $name cat /var/log/dockerd.log"
    is_up "$name" || die "$name ended while starting ($(last_output "$name")): see $dir/console.log"
}
has_begun() { [ -s "$1/pid.init" ] || ! kill -0 "$2" 2>/dev/null; }
has_answered() {
    ! is_up "$1" || nsenter -t "$2" -m -r curl -sf --max-time 10 --unix-socket /run/docker.sock http://docker/_ping >/dev/null 2>&1
}
is_gone() { ! is_up "$1" && ! is_busy "$1"; }

# Ends the first process of a device. The kernel then ends all others. If `lab up` was interrupted, only their group is known.
kill_device() {
    if is_up "$1"; then
        # First the network, so that no client is told of a write that the card has lost.
        ! has_card "$1" || in_switch ip link set "$1" down 2>/dev/null || true
        cut_card_power "$1"
        kill -KILL "$(pid_of "$1")"
    fi
    wait_for is_emptied "$1" || { info "$1 does not end: look for processes in state D with: ps -eo pid,stat,comm"; return 1; }
    rm -f "$LAB_DIR/$1/pid"
    eject_card "$1"
}

stop_device() {
    if [ "$(cat "/proc/$(pid_of "$1")/comm")" = systemd ]; then run_in "$1" systemctl poweroff || true; else kill -TERM "$(pid_of "$1")"; fi
    wait_for is_gone "$1" || die "$1 did not shut down within five minutes: cut its power with lab kill $1"
    rm -f "$LAB_DIR/$1/pid"
    eject_card "$1"
}

retire_device() { kill_device "$1" && remove_group "$1"; }
# The file `engine` marks a folder as a device. It goes last, so that an interrupted removal can be repeated.
remove_device() {
    local folder=${LAB_DIR:?}/$1
    retire_device "$1" || return
    [ -d "$folder" ] || return 0
    find "$folder" -mindepth 1 -maxdepth 1 ! -name engine -exec rm -rf {} + && rm -r "$folder"
}

# enter_device NAME COMMAND...: runs a command in the device, with its limits. The command ends when the caller ends.
enter_device() {
    local name=$1 pid; shift
    join_group "$name"
    read -r pid _ <"$LAB_DIR/$name/pid"
    exec nsenter -t "$pid" -m -p -u -i -n -C -T -r -w \
        setpriv --pdeathsig TERM \
        env -i PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/root \
        LANG=C.UTF-8 TERM="${TERM:-dumb}" "$@"
}
run_in() { (enter_device "$@"); }
