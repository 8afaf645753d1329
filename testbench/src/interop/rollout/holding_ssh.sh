#!/bin/bash
# Stands in for ssh. It holds back the first script that would restart a broker, until /run/hold/verdict says what becomes of it.
[[ ${*: -1} == sh ]] || exec /usr/bin/ssh "$@"
script=$(cat)
if grep -qE '^require_turn .?[0-9]' <<<"$script" && mkdir /run/hold/held 2>/dev/null; then
    # In the background, because a script that is on its way outlives its sender.
    {
        until [[ -s /run/hold/verdict ]]; do sleep 0.2; done
        status=255
        if [[ $(</run/hold/verdict) == deliver ]]; then
            /usr/bin/ssh "$@" <<<"$script" >/run/hold/output 2>/run/hold/errors
            status=$?
        fi
        touch /run/hold/ended
        exit $status
    } &>/dev/null &
    wait $!
    status=$?
    cat /run/hold/output
    cat /run/hold/errors >&2
    exit $status
fi
exec /usr/bin/ssh "$@" <<<"$script"
