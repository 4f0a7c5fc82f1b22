# shellcheck shell=bash
# Completes commands, options, apps and files for `poise` in bash, from the same files as `poise help`.
_poise() {
    local word=${COMP_WORDS[COMP_CWORD]} first=1 parts verb help words=''
    parts=$(dirname "$(readlink -f "$(command -v "${COMP_WORDS[0]}")")")/parts
    while [[ $first -lt $COMP_CWORD && ${COMP_WORDS[first]} == -* ]]; do first=$((first + 2)); done
    [[ $first -ge $COMP_CWORD || ${COMP_WORDS[first]} != help ]] || first=$((first + 1))
    COMPREPLY=()
    [ -f "$parts/help.txt" ] && [ "$first" -le "$COMP_CWORD" ] || return 0
    verb=${COMP_WORDS[first]}
    help=$("${COMP_WORDS[0]}" help "$verb" "${COMP_WORDS[first + 1]:-}" 2>/dev/null)
    if [ "$first" = "$COMP_CWORD" ]; then
        words="$(awk '$1 == "==" && NF == 2 && $2 ~ /^[a-z]/ && $2 != "poise" { print $2 }' "$parts/help.txt") help --host"
    elif [[ $word == -* ]]; then
        words="$(grep -E '^  -' <<<"$help" | sed 's/^  //; s/  .*//' | grep -oE -- '--[a-z-]+') --help"
    else
        [ "$COMP_CWORD" != $((first + 1)) ] || words=$(awk -v verb="$verb" '$1 == "==" && $2 == verb { print $3 }' "$parts/help.txt")
        # Only what can be read without a password.
        [[ ${help%%$'\n'*} != *APP* ]] || words+=" $(docker ps --filter label=poise.app --format '{{.Label "poise.app"}}' 2>/dev/null)"
        [[ ${help%%$'\n'*} != *FILE* ]] || mapfile -t COMPREPLY < <(compgen -f -- "$word")
    fi
    mapfile -t -O ${#COMPREPLY[@]} COMPREPLY < <(compgen -W "$words" -- "$word")
}
complete -o filenames -F _poise poise
