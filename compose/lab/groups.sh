# shellcheck shell=bash
# Control groups and limits. Each device has one group in every hierarchy (version 1 has several, version 2 has one). An empty
# device name means the lab's own group, which contains those of the devices.

CG=/sys/fs/cgroup
is_v2() { [ -f $CG/cgroup.controllers ]; }
hierarchies() { if is_v2; then echo $CG; else awk '$3 == "cgroup" { print $2 }' /proc/mounts; fi; }
group() { echo "$1/$LAB_NAME${2:+/$2}"; }

# Where version 1 has some controllers, version 2 lacks them.
set_if_there() { [ ! -e "$2" ] || echo "$1" >"$2"; } # value, file

make_group() {
    local h dir c wanted
    for h in $(hierarchies); do
        for dir in "$(group "$h" '')" "$(group "$h" "$1")"; do
            mkdir -p "$dir"
            # A new cpuset is empty, and accepts processes only after it has CPUs and memory nodes.
            if [ -f "$dir/cpuset.cpus" ] && ! is_v2; then
                cat "${dir%/*}/cpuset.cpus" >"$dir/cpuset.cpus"
                cat "${dir%/*}/cpuset.mems" >"$dir/cpuset.mems"
            fi
        done
        if is_v2; then
            for dir in "$h" "$(group "$h" '')"; do
                wanted=
                for c in cpu cpuset io memory pids; do
                    if grep -qw "$c" "$dir/cgroup.controllers"; then wanted+="+$c "; fi
                done
                echo "$wanted" >"$dir/cgroup.subtree_control" ||
                    die "can't create groups below $dir because it contains processes: start the lab from a service or a login shell"
            done
        fi
    done
    # Otherwise all devices together would get no more processor time than one other program of a busy machine.
    prefer_group ''
}

# Gives a group 16 times the usual share of busy CPUs.
prefer_group() {
    if is_v2; then set_if_there 1600 "$(group $CG "$1")/cpu.weight"; else echo 16384 >"$(group "$(hierarchy_of cpu)" "$1")/cpu.shares"; fi
}

# Version 2 allows processes only in groups without children. Each `lab exec` runs this, so the loop starts no process.
join_group() {
    local h dir
    for h in $(hierarchies); do
        dir=$h/$LAB_NAME/$1
        [ ! -d "$dir/init" ] || dir+=/init
        echo "$BASHPID" >"$dir/cgroup.procs"
    done
}

# to_leaf NAME PID: with version 2, moves the process that started a device into a child group, so that the device can create
# groups of its own. The process can't start there, because the device sees its first group as the root of the hierarchy.
to_leaf() {
    is_v2 || return 0
    mkdir -p "$(group $CG "$1")/init"
    echo "$2" >"$(group $CG "$1")/init/cgroup.procs"
}

# The processes of a device, in its containers too.
processes() { find "$(group "$(hierarchies | head -n 1)" "$1")" -name cgroup.procs -exec cat {} + 2>/dev/null || true; }
is_busy() { processes "$1" | grep -q .; }

# Ends all processes of a device, and succeeds when there are none. With control groups version 1, a paused process can't be killed.
is_emptied() {
    local h state
    for h in $(hierarchies); do
        find "$(group "$h" "$1")" -name freezer.state 2>/dev/null | while read -r state; do echo THAWED >"$state" 2>/dev/null || true; done
    done
    processes "$1" | xargs -r kill -KILL 2>/dev/null || true
    ! is_busy "$1"
}

remove_group() {
    local h dir
    for h in $(hierarchies); do
        dir=$(group "$h" "$1")
        wait_for is_removed "$dir" || { info "can't remove $dir: its cgroup.procs lists the remaining processes"; return 1; }
    done
}
is_removed() {
    find "$1" -depth -type d -exec rmdir {} + 2>/dev/null || true
    [ ! -d "$1" ]
}

bytes_of() {
    [[ ${1,,} =~ ^([0-9]+)([kmg]?)b?$ ]] || return 1
    case ${BASH_REMATCH[2]} in
    k) echo $((BASH_REMATCH[1] << 10)) ;; m) echo $((BASH_REMATCH[1] << 20)) ;;
    g) echo $((BASH_REMATCH[1] << 30)) ;; *) echo "${BASH_REMATCH[1]}" ;;
    esac
}

apply_limit() {
    local cpus=0 memory=0 quota file
    [ ! -f "$LAB_DIR/$1/limit" ] || read -r cpus memory <"$LAB_DIR/$1/limit"
    quota=$(awk -v c="$cpus" 'BEGIN { print int(c * 100000) }')
    if is_v2; then
        file=$(group $CG "$1")
        set_if_there "${quota/#0/max} 100000" "$file/cpu.max" && set_if_there "${memory/#0/max}" "$file/memory.max"
    else
        file=$(group "$(hierarchy_of cpu)" "$1")
        if [ "$quota" = 0 ]; then echo -1; else echo "$quota"; fi >"$file/cpu.cfs_quota_us"
        file=$(group "$(hierarchy_of memory)" "$1")
        if [ "$memory" = 0 ]; then echo -1; else echo "$memory"; fi >"$file/memory.limit_in_bytes"
    fi 2>/dev/null || die "limit: $1 already uses more than that: stop some of its containers, or restart it with lab kill and lab boot"
}

# hierarchy_of CONTROLLER: its mount point, with version 1.
hierarchy_of() { awk -v c="$1" '$3 == "cgroup" && ("," $4 ",") ~ ("," c ",") { print $2; exit }' /proc/mounts; }
