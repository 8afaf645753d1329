# The variables come from the Rust code, and from the other parts of the same script.
# shellcheck shell=sh disable=SC2016,SC2034,SC2154

# The restart of a broker with another file, in either direction. It follows broker.sh, and has its variables.
#
# What a switch needs beside its steps, which switch_plan.rs has. $expected is the checksum of the broker's files, and $stop and
# $start_as_before are commands.

find_broker() {
    find_process "$kraft_config" exactly
    [ -n "$pid" ] || find_process "$config"
    recall_groups
}

# A broker that is down may need the groups that its service gave it, to reach its files.
recall_groups() {
    [ -z "${pid:-}" ] || return 0
    groups=$(recall status | list_groups)
    [ -z "$groups" ] || user_groups=$groups user_group=${groups%%,*}
}

# Sets $own_file to the operator's file behind any links. A link of the broker's user must not choose what root writes, so then that user
# replaces the link itself.
locate_own_file() {
    own_file=$(readlink -m "$config")
    [ "$user_id" != "$own_id" ] || return 0
    if trace_path "$config" 0; then
        own_file=$real_path
    elif [ ! -f "$own_file" ] || (enter_folder "${own_file%/*}" && is_closed . 0); then
        own_file=$config
    fi
}

read_state() {
    [ -f "$config" ] || [ -f "$kraft_config" ] || fail "there is no $config"
    locate_own_file
    # A switch that begins or ends while the rest is read counts too.
    report_switch
    # The broker may read its file with the groups of its service.
    find_broker
    emit_file own-file "$config"
    emit_file kraft-config "$kraft_config"
    emit_file zookeeper-file "$copies/old.properties"
    emit_file kraft-file "$copies/server.properties"
    emit_file old-process "$copies/process"
    emit_presence original-file "$own_file.before-migration"
    for path in "$agent" "$copies" "$home.zk2kraft-lock" "$own_file"*."$staged"*; do emit_presence leftovers "$path"; done
    find_process "$kraft_config" exactly
    if [ -z "$pid" ]; then find_process "$config"; elif [ -f "$copies/process" ]; then print_report describe_activity | emit activity; fi
    [ -z "$pid" ] || emit running </dev/null
    report_switch
    list_zookeeper_services
    if [ -n "$service" ]; then
        # The files count, and not what systemd has loaded, because any reload or reboot reads them.
        systemctl cat "$service" 2>/dev/null | sed -n '/^ *ExecStart *=/h; //!H; ${x;p;}' | grep -qF "$kraft_config" || emit other-launch </dev/null
        if has_failed "$service"; then emit failed </dev/null && pid=; fi
    fi
    [ -n "$pid" ] || report_last_output
    if [ -f "$kraft_config" ] && [ ! -d "$copies" ]; then read_later_changes; fi
}

# After the migration: reports whether the next start would read a file that no start has read, and where the link to the old release
# leads if it was moved to a release that the broker does not run.
read_later_changes() {
    emit migrated </dev/null
    age=$(ps -o etimes= -p "${pid:-0}" 2>/dev/null) || age=
    if [ -z "$age" ] || [ "$(stat -L -c %Y "$kraft_config")" -gt $(($(date +%s) - age)) ]; then emit untried-file </dev/null; fi
    old=$(with_file "$environment" sed -n 's/^# The old release was in //p' 2>/dev/null) || return 0
    link=$(echo "$old" | sed -n 2p)
    target=$(as_user readlink -e "$link") || return 0
    current=$(grep -so '/[^ ]*/bin/kafka-server-start\.sh' "$starter" | tail -n 1)
    case $target in "$(echo "$old" | head -n 1)" | "$(readlink -m "${current%/bin/*}")") return ;; esac
    [ -z "$current" ] || echo "$link leads to $target" | emit moved-link
}

report_process() {
    find_broker
    if [ -n "$service" ] && has_failed "$service"; then pid=; fi
    if [ -n "$pid" ]; then echo "$pid" | emit running; else read_old_process && report_last_output; fi
}

report_last_output() { read_last_output | grep -av '^[[:space:]]*at ' | tail -n 20 | emit journal; }

# Many services send the output into a file or nowhere, so the journal is not enough.
read_last_output() {
    [ -z "$service" ] || journalctl --unit "$service" --lines 200 --output cat --no-pager || true
    { recall output && recall written-files | grep '/server\.log$'; } | while read -r path; do
        [ ! -f "$path" ] || as_user tail -n 200 "$path" 2>/dev/null | grep -av '\] INFO \|^[[:space:]]' | tail -n 6
    done
}

report_switch() {
    if (exec 8<"$home.zk2kraft-lock" && ! flock -n -s 8) 2>/dev/null; then emit switching </dev/null; fi
}

# The holder deletes the lock's file, so a lock only counts if that file is still there.
lock() {
    recall_groups
    locate_own_file
    lock_file=$(readlink -f "$home.zk2kraft-lock")
    [ -e "$lock_file" ] || (set -C && : >"$lock_file")
    exec 9<"$lock_file"
    if ! flock -w 2 9 || [ "$(readlink "/proc/$$/fd/9")" != "$lock_file" ]; then
        fail "another restart of this broker is still running"
    fi
    trap 'discard_staged; rm -f "$lock_file"' EXIT
    discard_staged
}

discard_staged() {
    remove_staged
    for path in "$own_file"*."$staged"* "$home"/*."$staged"* "$copies"/*."$staged"* "${starter%/*}"/*."$staged"*; do remove "$path" || true; done
    rmdir "$copies" "$home" "${starter%/*}" 2>/dev/null || true
}

is_unchanged() {
    found=$(for path in "$config" "$kraft_config"; do [ ! -f "$path" ] || with_file "$path" cat; done | sha256sum | cut -c 1-64)
    [ "$found" = "$expected" ]
}

require_unchanged() { is_unchanged || fail "the broker's file has just been edited"; }

# $1 is the last second in which the switch may begin. From here on the lock shows the switch to other operators, however long it takes.
require_turn() {
    require_unchanged
    [ "$(date +%s)" -le "$1" ] || fail "the command has arrived too late for its permit"
}

# The ending of a file that is ready to take the place of another.
staged=zk2kraft-new
staged_files=

# In a sticky folder the broker's user could stage a file, but not put it in the place of root's after the stop.
note_staged() {
    if [ "$user_id" != "$own_id" ] && [ -k "${1%/*}/" ] && [ -e "$1" ] && ! stat -c %u "${1%/*}/" "$1" | grep -qx "$user_id"; then
        fail "$user can't replace $1, because its folder is sticky: give that file to $user"
    fi
    staged_files="$staged_files $(printf %s "$1" | base64 | tr -d '\n')"
}

# Deletes what this script has staged and not committed.
remove_staged() { for path in $staged_files; do remove "$(decode "$path").$staged" || true; done; }

# Prepares the file $1. The other arguments are those of put.
stage() {
    note_staged "$1"
    put "$1.$staged" "$2" "$3" "$4"
}

# Puts the file that was prepared for $1 in its place, if there is one.
commit() {
    [ -f "$1.$staged" ] || return 0
    work_in "${1%/*}" sh -c 'mv "./$1.$2" "./$1" && sync .' - "${1##*/}" "$staged" >&2
}

# Prepares the file $1 with the owner and the rights of the file $2 in the same folder, and the encoded content $3.
stage_like() {
    note_staged "$1"
    put_like "$1.$staged" "$2" "$3"
}

# A stop can take minutes, and many scripts only send the signal.
stop_broker() {
    require_unchanged
    find_broker
    run_command "$stop"
    end=$(($(date +%s) + 900))
    # Java has given up its files and ports only when its last thread has ended.
    while [ -n "$pid" ] && grep -qs '^State:.[^Z]' "/proc/$pid"/task/*/status; do
        [ "$(date +%s)" -lt $end ] || fail "process $pid still runs, 15 minutes after: $stop"
        sleep 0.2
    done
    is_unchanged && return
    run_command "$start_as_before"
    fail "the broker's file was edited while it stopped, so it was started as it was"
}

# $1 are the encoded names of replicas, and the log directories follow. Until it has stopped, Kafka 2.8 may move one to another disk.
require_topic_ids() {
    replicas=$(decode "$1")
    shift
    for directory; do
        for replica in $replicas; do
            [ ! -d "$directory/$replica" ] || [ -s "$directory/$replica/partition.metadata" ] ||
                fail "KRaft mode would set $replica aside, which has just been moved to another disk: if the broker is stopped, start it as it was"
        done
    done
}

# A release before 3.6 does not start beside a replica that KRaft mode has set aside. The arguments are the log directories.
refuse_strays() {
    strays=$(as_user find "$@" -mindepth 1 -maxdepth 1 -name '*-stray' 2>/dev/null | while read -r path; do is_own_stray "$path" || echo "$path"; done)
    [ -z "$strays" ] || fail "its old release may be before 3.6, which does not start beside replicas that were set aside, so move these out of log.dirs first: $strays"
}

# Reports the file $2 under the name $1 with its rights, if it exists.
describe_file() {
    [ -f "$2" ] || return 0
    emit_file "$1" "$2"
    describe_rights "$1" "$2"
}

read_files() {
    recall_groups
    locate_own_file
    echo "$user" | emit broker-user
    echo "$own_file" | emit own-path
    echo "$environment" | emit environment-path
    describe_file own "$config"
    describe_file original "$own_file.before-migration"
    describe_file environment "$environment"
    if is_edited "$environment"; then emit environment-edited </dev/null; fi
    if is_edited "$starter"; then emit starter-edited </dev/null; fi
    emit_presence kraft-config "$kraft_config"
    emit_presence agent "$agent"
    read_old_process
}

refuse_edited_launch() {
    for path in "$environment" "$starter"; do
        ! is_edited "$path" ||
            fail "$path was edited, and would be deleted: put what is to stay into the broker's service, then run: cp $copies/${path##*/} $path"
    done
}

require_way_back() { [ -f "$kraft_config" ] || fail "$config is for KRaft mode, which leaves no way back: put the old file there"; }

require_kraft_mode() {
    grep -qs '^[[:space:]]*process\.roles' "$kraft_config" || with_file "$config" grep -qs '^[[:space:]]*process\.roles' ||
        fail "the broker is not set up for KRaft mode"
}

refuse_kraft_mode() {
    if [ -e "$copies/server.properties" ] || [ -e "$kraft_config" ] || with_file "$config" grep -q '^[[:space:]]*process\.roles[[:space:]=:]*[[:alpha:]]'; then
        fail "the broker is set up for KRaft mode"
    fi
}

# A broker does not start without a jar that is named. $1 is our own line that names the agent.
refuse_other_use_of_agent() {
    ! { grep -vxF "$1" "$environment" || true; cat "$starter"; [ -z "$service" ] || systemctl cat "$service"; } | grep -qF "$agent/" ||
        fail "$environment or the broker's service names $agent in a line of yours: take that out"
}
