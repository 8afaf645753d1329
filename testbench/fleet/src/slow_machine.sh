# shellcheck shell=sh

# Stands in for `ssh $1`, and runs the other arguments. While the file `recording` exists, scripts really run, one at a time. After that
# they get the same answers again, after 200 ms, which takes next to no processor time from the program that is measured.
reach() {
    host=$1
    shift
    echo "$host" >>logins
    if [ -e recording ]; then
        [ "$1" = sh ] || exec "$@"
        cat >"script-$$"
        flock -o recording sh <"script-$$" >"answer-$$" || exit
        exec tee "answer-$host-$(cksum <"script-$$")" <"answer-$$"
    fi
    sleep 0.2
    case $1 in
        sh) exec cat "answer-$host-$(cksum)" clock 2>>unanswered ;;
        dd) ;;
        *) exec "$@" ;;
    esac
}
