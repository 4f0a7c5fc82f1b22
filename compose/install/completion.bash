# shellcheck shell=bash
# Completes commands, apps, devices and files for `poise` in bash.
_poise() {
    local word=${COMP_WORDS[COMP_CWORD]} verb=${COMP_WORDS[1]} words=''
    COMPREPLY=()
    if [ "$COMP_CWORD" = 1 ]; then
        words="up diff config down adopt ps logs exec explain move load nodes invite drain undrain prepare-shutdown claim-key dismiss rotate top moves web alerts programs doctor volumes backup restore uninstall version help --host"
    else
        case $verb in
        # Only what can be read without a password.
        logs | exec | explain | move) words=$(docker ps --filter label=poise.app --format '{{.Label "poise.app"}}' 2>/dev/null) ;;
        esac
        case $verb in
        up | diff | config | down | load | backup | restore) mapfile -t COMPREPLY < <(compgen -f -- "$word") ;;
        volumes) case $word in -*) words='--json --yes --on' ;; *) [ "$COMP_CWORD" != 2 ] || words='list remove bring-back start-empty move' ;; esac ;;
        move | drain) case $word in -*) words='--json --restart' ;; esac ;;
        *) case $word in -*) words=--json ;; esac ;;
        esac
    fi
    [ -z "$words" ] || mapfile -t COMPREPLY < <(compgen -W "$words" -- "$word")
}
complete -o filenames -F _poise poise
