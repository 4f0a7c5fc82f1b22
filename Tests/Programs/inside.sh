# shellcheck shell=sh
# Functions for each program's inside.sh, which runs in the app before the first move and after each one.

# fail MESSAGE
fail() { echo "$1"; exit 1; }

# soon CONDITION MESSAGE: waits for the condition, for a minute at most.
soon() {
    end=$(($(date +%s) + 60))
    until eval "$1" >/dev/null 2>&1; do
        [ "$(date +%s)" -lt "$end" ] || fail "$2"
        sleep 0.2
    done
}

# grows FILE...: each file has the lines that earlier calls have added, as a file of the container itself has. Adds another.
grows() {
    touch /var/tmp/lines "$@"
    line=$(date +%s%N)
    for file; do
        cmp -s /var/tmp/lines "$file" || fail "$file has lost lines"
        echo "$line" >>"$file"
    done
    echo "$line" >>/var/tmp/lines
}
