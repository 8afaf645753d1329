# The variables come from the Rust code, and from the other parts of the same script.
# shellcheck shell=sh disable=SC2034,SC2154

# The restart of a broker with another file, in either direction. It follows broker.sh, and has its variables.
#
# Every switch has the same order: lock, write each file under a temporary name, stop, rename, start. So a full disk fails while the
# broker still runs, and a power cut leaves no half of a file. $expected is the checksum of the broker's files, $new_file the encoded
# content of the one that it gets or empty, and $stop_by the last second in which the switch may begin. $stop, $start and
# $start_as_before are commands. $new_environment and $new_starter are encoded too, and the second is empty if there are no such files.

staged=zk2kraft-new

find_broker() {
    find_process "$kraft_config" exactly
    [ -n "$pid" ] || find_process "$config"
}

read_state() {
    [ -f "$config" ] || [ -f "$kraft_config" ] || fail "there is no $config"
    own_file=$(readlink -m "$config")
    # A switch that begins or ends while the rest is read counts too.
    report_switch
    for pair in "own-file $config" "kraft-config $kraft_config" "zookeeper-file $copies/old.properties" \
        "kraft-file $copies/server.properties" "old-process $copies/process"; do
        # A switch may create or remove the file meanwhile, so it must exist before and after a failure to be unreadable.
        [ -e "${pair#* }" ] || continue
        if content=$(base64 "${pair#* }" 2>/dev/null); then decode "$content" | emit "${pair%% *}"; elif [ -e "${pair#* }" ]; then fail "${pair#* } can't be read"; fi
    done
    emit_presence original-file "$own_file.before-migration"
    for path in "$agent" "$copies" "$home.zk2kraft-lock" "$own_file"*."$staged"*; do emit_presence leftovers "$path"; done
    find_process "$kraft_config" exactly
    if [ -z "$pid" ]; then find_process "$config"; elif [ -f "$copies/process" ]; then describe_activity | emit activity; fi
    [ -z "$pid" ] || emit running </dev/null
    report_switch
    list_zookeeper_services
    if [ -n "$service" ]; then
        # The files count, and not what systemd has loaded, because any reload or reboot reads them.
        # shellcheck disable=SC2016 # It is the last line, for sed.
        systemctl cat "$service" 2>/dev/null | sed -n '/^ *ExecStart *=/h; //!H; ${x;p;}' | grep -qF "$kraft_config" || emit other-launch </dev/null
        if has_failed "$service"; then emit failed </dev/null && pid=; fi
    fi
    [ -n "$pid" ] || read_last_output | grep -av '^[[:space:]]*at ' | tail -n 20 | emit journal
}

# Many services send the output into a file or nowhere, so the journal is not enough.
read_last_output() {
    [ -z "$service" ] || journalctl --unit "$service" --lines 200 --output cat --no-pager || true
    { recall output && recall written-files | grep '/server\.log$'; } | while read -r path; do
        [ ! -f "$path" ] || tail -n 200 "$path" | grep -av '\] INFO \|^[[:space:]]' | tail -n 6
    done
}

report_switch() {
    if (exec 8<"$home.zk2kraft-lock" && ! flock -n -s 8) 2>/dev/null; then emit switching </dev/null; fi
}

# The holder deletes the lock's file, so a lock only counts if that file is still there.
lock() {
    own_file=$(readlink -m "$config") lock_file=$(readlink -f "$home.zk2kraft-lock")
    [ -e "$lock_file" ] || (set -C && : >"$lock_file")
    exec 9<"$lock_file"
    if ! flock -w 2 9 || [ "$(readlink "/proc/$$/fd/9")" != "$lock_file" ]; then
        fail "another restart of this broker is still running"
    fi
    trap 'discard_staged; rm -f "$lock_file"' EXIT
    discard_staged
}

discard_staged() {
    rm -f "$own_file"*."$staged"* "$home"/*."$staged"* "$copies"/*."$staged"* "${starter%/*}"/*."$staged"*
    rmdir "$copies" "$home" "${starter%/*}" 2>/dev/null || true
}

is_unchanged() { [ "$(cat "$config" "$kraft_config" 2>/dev/null | sha256sum | cut -c 1-64)" = "$expected" ]; }

require_unchanged() { is_unchanged || fail "the broker's file has just been edited"; }

# From here on the lock shows the switch to other operators, however long it takes.
require_turn() {
    require_unchanged
    [ "$(date +%s)" -le "$stop_by" ] || fail "the command has arrived too late for its permit"
}

# Prepares the file $1 with the owner and the rights of the file $2, and the encoded content $3.
stage_like() {
    part=$(mktemp "$1.$staged.XXXXXX")
    { cp -p "$2" "$part" && decode "$3" >"$part" && sync "$part" && mv "$part" "$1.$staged"; } || { rm -f "$part"; fail "$1 was not written"; }
}

# Prepares the file $1 with the new content. That may have passwords which the operator's file does not have, so it gets the rights of
# that file only if they keep strangers out.
stage_private() {
    case $(stat -c %a "$own_file") in
    *0) stage_like "$1" "$own_file" "$new_file" ;;
    *) put "$1.$staged" "$user" 600 "$new_file" ;;
    esac
}

# Prepares our copy with the name $1, and the encoded content $2.
stage_copy() { put "$copies/$1.$staged" "$(id -un)" 600 "$2"; }

# The arguments are those of put. An earlier attempt may have written the file, and the operator may have repaired it.
stage_unless_edited() {
    ! is_edited "$1" || return 0
    put "$1.$staged" "$2" "$3" "$4"
    stage_copy "${1##*/}" "$4"
}

# Puts the files that were prepared for these paths in their places, as far as there are any.
commit() {
    for path; do
        [ -f "$path.$staged" ] || continue
        mv "$path.$staged" "$path"
        sync "$(dirname "$path")"
    done
}

# Deletes these files for good, in this order.
remove() {
    for path; do
        [ -f "$path" ] || continue
        rm "$path"
        sync "$(dirname "$path")"
    done
}

reload() { [ -z "$service" ] || systemctl daemon-reload; }

# Keeps the operator's file with the ending $1.
keep_copy() {
    stage_like "$own_file.$1" "$own_file" "$(base64 <"$own_file")"
    cmp -s "$own_file" "$own_file.$1.$staged" || fail "$own_file was not copied"
    commit "$own_file.$1"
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

switch_to_migration_mode() {
    if [ -n "$new_file" ]; then
        find_user
        keep_copy before-migration
        stage_private "$own_file"
    fi
    stop_broker
    commit "$own_file"
    run_command "$start"
}

# $1 is the broker's copy of the metadata log, which migration mode has begun.
switch_to_plain_mode() {
    [ -f "$own_file.before-migration" ] || keep_copy before-migration
    [ -z "$new_file" ] || stage_like "$own_file" "$own_file.before-migration" "$new_file"
    stop_broker
    ! is_metadata_log "$1" || rm -rf "$1"
    commit "$own_file"
    run_command "$start"
}

# $1 are the encoded names of replicas, and the log directories follow. Until it has stopped, Kafka 2.8 may move one to another disk.
require_topic_ids() {
    replicas=$(decode "$1")
    shift
    for directory; do
        for replica in $replicas; do
            [ ! -d "$directory/$replica" ] || [ -s "$directory/$replica/partition.metadata" ] ||
                fail "it is stopped, and KRaft mode would set $replica aside, which has just been moved to another disk: start the broker as it was"
        done
    done
}

# $metadata_log is the broker's copy of that log.
# The arguments are those of require_topic_ids. Our copy of the new file comes first, because it shows that there is something to undo.
# The starter comes last, so until then a reboot starts the broker as it was.
switch_to_kraft_mode() {
    [ -n "$new_file" ] || [ -f "$kraft_config" ] || fail "$config is for KRaft mode, which leaves no way back: put the old file there"
    find_user
    report=$(describe_old_process)
    [ -z "$report" ] || stage_copy process "$(echo "$report" | base64)"
    if [ -n "$new_file" ]; then
        stage_copy old.properties "$(base64 <"$own_file")"
        stage_copy server.properties "$new_file"
        stage_private "$kraft_config"
    fi
    if [ -n "$new_starter" ]; then
        stage_unless_edited "$environment" "$user" 600 "$new_environment"
        stage_unless_edited "$starter" "$(id -un)" "$starter_mode" "$new_starter"
    fi
    commit "$copies/process" "$copies/old.properties"
    stop_broker
    require_topic_ids "$@"
    # Since an earlier switch it may have run on ZooKeeper, without our drop-in. The controllers then turn it away until its copy of the
    # metadata log is gone. It fetches a new one.
    if [ -f "$kraft_config" ] && is_metadata_log "$metadata_log"; then rm -rf "$metadata_log"; fi
    commit "$copies/server.properties" "$copies/${environment##*/}" "$environment" "$copies/${starter##*/}" "$kraft_config" "$starter"
    reload
    run_command "$start"
}

# A broker that was down while the controllers deleted a topic of their proof sets its replica aside, and Kafka never deletes that. The
# names of those topics begin with $proof_prefix, and they have no messages. The arguments are the log directories.
delete_own_strays() {
    for directory; do
        for replica in "$directory/${proof_prefix:?}"*-stray; do
            [ ! -d "$replica" ] || [ -n "$(find "$replica" -name '*.log' -size +0c)" ] || rm -r "$replica"
        done
    done
}

# A release before 3.6 does not start beside a replica that KRaft mode has set aside. $old_release is the folder of the release to
# return to, or empty if that is not known. The arguments are the log directories.
refuse_strays() {
    if [ -n "${old_release:-}" ] && find "$old_release/" -maxdepth 2 -name 'kafka_2.*-[37].[6-9].*.jar' | grep -q .; then return 0; fi
    strays=$(find "$@" -mindepth 1 -maxdepth 1 -name '*-stray' 2>/dev/null || true)
    [ -z "$strays" ] || fail "its old release may be before 3.6, which does not start beside replicas that were set aside, so move these out of log.dirs first: $strays"
}

# KRaft mode has given each of these log directories an id, and releases before 3.7 don't start unless all have the same meta.properties.
# A broker with migration settings keeps the ids: it would register new ones, and the controller would take its replicas for lost.
# A disk that was formatted for KRaft mode has version 1 of that file, which ZooKeeper mode refuses.
stage_meta_properties() {
    drop_id='/^directory\.id=/d;'
    [ -z "${has_migration_settings:-}" ] || drop_id=
    for directory; do
        file=$directory/meta.properties
        rm -f "$file.$staged"*
        if grep -qs '^version=1' "$file" || { [ $# -gt 1 ] && [ -n "$drop_id" ] && grep -qs '^directory\.id=' "$file"; }; then
            stage_like "$file" "$file" "$(sed "$drop_id"'s/^version=1/version=0/; s/^node\.id=/broker.id=/' "$file" | base64)"
        fi
    done
}

# $1 is the broker's copy of the metadata log, and its log directories follow. Our copy of the file for KRaft mode goes last, because it
# shows that something is left to undo.
switch_to_zookeeper_mode() {
    metadata_log=$1
    shift
    delete_own_strays "$@"
    refuse_strays "$@"
    for path in "$environment" "$starter"; do
        ! is_edited "$path" ||
            fail "$path was edited, and would be deleted: put what is to stay into the broker's service, then run: cp $copies/${path##*/} $path"
    done
    [ -z "$new_file" ] || stage_like "$own_file" "$own_file" "$new_file"
    stage_meta_properties "$@"
    stop_broker
    ! is_metadata_log "$metadata_log" || rm -rf "$metadata_log"
    for directory; do commit "$directory/meta.properties"; done
    commit "$own_file"
    remove "$starter" "$environment" "$kraft_config" "$copies/server.properties"
    reload
    run_command "$start"
}

# A release in ZooKeeper mode would apply ZooKeeper's outdated retention to these log directories. It refuses version 1 of
# meta.properties before it opens any log, and that is the version of every cluster which began in KRaft mode.
lock_out_zookeeper_mode() {
    lock
    grep -qs '^[[:space:]]*process\.roles' "$kraft_config" "$config" || fail "the broker is not set up for KRaft mode"
    for directory; do
        file=$directory/meta.properties
        grep -qs '^version=0' "$file" || continue
        stage_like "$file" "$file" "$(sed 's/^version=0/version=1/; s/^broker\.id=/node.id=/' "$file" | base64)"
    done
    for directory; do commit "$directory/meta.properties"; done
}

tidy_up_after_rollback() {
    lock
    if [ -e "$copies/server.properties" ] || [ -e "$kraft_config" ] || grep -q '^[[:space:]]*process\.roles[[:space:]=:]*[[:alpha:]]' "$config"; then
        fail "the broker is set up for KRaft mode"
    fi
    delete_agent
    rm -rf "$own_file.before-migration" "$home".zk2kraft-trial.* "$copies"
}

# It follows lock_out_zookeeper_mode. 
tidy_up_after_migration() {
    if [ -d "$agent" ] && [ -f "$environment" ]; then
        stage_like "$environment" "$environment" "$(sed "\|^export KAFKA_OPTS=\"-javaagent:$agent/agent.jar .KAFKA_OPTS\"\$|d" "$environment" | base64)"
        commit "$environment"
        ! { cat "$environment" "$starter"; [ -z "$service" ] || systemctl cat "$service"; } | grep -qF "$agent/" ||
            fail "$environment or the broker's service names $agent in a line of yours: take that out"
        delete_agent
    fi
    emit_presence agent-left "$agent"
    if [ -f "$own_file.before-migration" ]; then
        # With these lines Kafka 3.9 would accept the new meta.properties.
        stage_like "$own_file" "$own_file.before-migration" \
            "$(printf '%s\n' "$(sed '/^# Migration settings\. /,/^# End of the migration settings/d' "$own_file")" | base64)"
        commit "$own_file"
    fi
    rm -rf "$own_file.before-migration" "$home".zk2kraft-trial.* "$copies"
}
