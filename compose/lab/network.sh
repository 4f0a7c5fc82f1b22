# shellcheck shell=bash
# The devices' network: a bridge in a namespace that has no connection to the host's network. A sleeping process keeps the
# namespace alive.

SWITCH=$LAB_DIR/switch

start_switch() {
    is_running "$SWITCH" && return
    setsid unshare --net sleep infinity </dev/null >/dev/null 2>&1 {LOCK}<&- &
    # Wait until the process has its own namespace.
    local pid=$!
    wait_for has_own_network "$pid" ||
        die "can't create a network namespace: test whether the kernel allows it with: unshare --net true"
    remember "$pid" "$SWITCH"
    in_switch sh -c 'ip link set lo up && ip link add br0 type bridge mcast_snooping 0 && ip link set br0 up' ||
        die "can't create a bridge: load the kernel module with: modprobe bridge"
}

has_own_network() { ! [ /proc/self/ns/net -ef "/proc/$1/ns/net" ]; }

stop_switch() {
    if is_running "$SWITCH"; then kill -KILL "$(pid_at "$SWITCH")"; fi
    rm -f "$SWITCH"
}

in_switch() { nsenter --net="/proc/$(pid_at "$SWITCH")/ns/net" "$@"; }

# Device piK has the address K.
number() { echo "${1#pi}"; }
address() { echo "$LAB_NET.$(number "$1")"; }
hardware_address() {
    local part
    IFS=. read -ra part <<<"$(address "$1")"
    printf '02:00:%02x:%02x:%02x:%02x' "${part[@]}"
}

# plug_in NAME PID: connects a device with a veth pair. Its far end is the device's eth0, so it disappears with the device.
plug_in() {
    # The near end of a previous run may still exist.
    in_switch ip link delete "$1" 2>/dev/null || true
    in_switch ip link add "$1" type veth peer name eth0 address "$(hardware_address "$1")" netns "$2" &&
        in_switch ip link set "$1" master br0 &&
        if is_cut "$1"; then in_switch ip link set "$1" down; else in_switch ip link set "$1" up; fi &&
        apply_pair_cuts
}

# The file cuts has one line for each cut. It names one device (no network at all) or two (no connection between them).
cuts() { [ ! -f "$LAB_DIR/cuts" ] || cat "$LAB_DIR/cuts"; }
is_cut() { cuts | grep -qx "$1"; }

add_cut() {
    local pair=$1
    [ -z "$2" ] || pair=$(printf '%s\n' "$1" "$2" | sort | xargs)
    cuts | grep -qx "$pair" || echo "$pair" >>"$LAB_DIR/cuts"
    is_running "$SWITCH" || return 0
    if [ -n "$2" ]; then apply_pair_cuts; elif is_up "$1"; then in_switch ip link set "$1" down; fi
}

mend_cuts() {
    rm -f "$LAB_DIR/cuts"
    is_running "$SWITCH" || return 0
    local name
    for name in $(devices_up); do in_switch ip link set "$name" up; done
    apply_pair_cuts
}

# Drops packets between two devices at the bridge port of the receiver, including broadcasts. The program ebtables comes from
# the devices' file system, so the host doesn't need it.
apply_pair_cuts() {
    local a b
    {
        echo '*filter'
        while read -r a b; do
            [ -n "$b" ] || continue
            echo "-A FORWARD -s $(hardware_address "$a") -o $b -j DROP"
            echo "-A FORWARD -s $(hardware_address "$b") -o $a -j DROP"
        done < <(cuts)
    } | in_switch chroot "$(base_dir "$(engine_of pi1)")" /usr/sbin/ebtables-restore ||
        die "can't cut the connection between two devices: the kernel doesn't support nf_tables for bridges"
}

# add_delay NAME MS: leads a device's cable through delay.py, with a bridge of its own. Not every kernel has netem.
add_delay() {
    local name=$1 record=$LAB_DIR/delay-$1
    end_delay "$name"
    setsid nsenter --net="/proc/$(pid_at "$SWITCH")/ns/net" python3 "$HERE/delay.py" "$name-near" "$name-far" "$2" \
        </dev/null >/dev/null 2>&1 {LOCK}<&- &
    remember $! "$record"
    wait_for has_taps "$name" "$record"
    is_running "$record" || die "delay: can't create tap devices: install python3, and run modprobe tun"
    in_switch ip -batch - <<END
link add $name-bridge up type bridge mcast_snooping 0
link set $name-near master $name-bridge up
link set $name-far master br0 up
link set $name master $name-bridge
END
}
has_taps() { ! is_running "$2" || in_switch ip link show "$1-far" >/dev/null 2>&1; }

end_delay() {
    local record=$LAB_DIR/delay-$1
    [ -f "$record" ] || return 0
    if is_running "$record"; then kill -KILL "$(pid_at "$record")"; fi
    if is_running "$SWITCH"; then
        in_switch ip link set "$1" master br0 2>/dev/null || true
        for link in near far bridge; do in_switch ip link delete "$1-$link" 2>/dev/null || true; done
    fi
    rm -f "$record"
}

end_delays() {
    local record
    for record in "$LAB_DIR"/delay-*; do end_delay "${record##*/delay-}"; done
}
