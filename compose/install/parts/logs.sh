# shellcheck shell=bash
# poise logs: migrator knows an app only by its whole name.

command_logs() {
    local words=() previous='' app='' word
    for word; do
        case $previous:$word in
        -n:* | --tail:* | *:-*) ;;
        *) [ -n "$app" ] || { app=$(ask app "$word"); word=${app%% *}; } ;;
        esac
        words+=("$word")
        previous=$word
    done
    run_command "${words[@]}"
}
