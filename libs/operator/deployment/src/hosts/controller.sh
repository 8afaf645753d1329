# The variables come from the Rust code, and from the other parts of the same script.
# shellcheck shell=sh disable=SC2016,SC2034,SC2154

# For a controller's machine. $id is its id, $data its data directory, $program the path of zk2kraft, and $user the one as which both controllers run.
# $own_file is the file of ours. $kafka_file is that of Kafka's, and only exists once the directory is Kafka's.
# $kept_files is a folder that exists during an update. With systemd $service is the name of our controller's service.

read_state() {
    emit_file meta "$data/meta.properties"
    emit_file rollback "$data/rollback.json"
    emit_file hand-over "$data/before-hand-over/hand-over.json"
    emit_file quorum-state "$data/__cluster_metadata-0/quorum-state"
    emit_presence raft "$data/raft"
    emit_presence raft-set-aside "$data/before-hand-over/raft"
    emit_presence kafka-file "$kafka_file"
    emit_presence program "$program"
    emit_presence kept-files "$kept_files"
    if [ -f "$program" ]; then as_user "$program" --version 2>/dev/null | emit version; fi
    if [ -d "$data/raft" ] && is_ours_running; then emit ours-runs </dev/null; fi
    if [ -n "$service" ] && has_failed "$service"; then emit failed </dev/null; fi
    if is_kafka_running; then emit kafka-runs </dev/null; fi
}

# Prints the file with the command line of each process of $user and of root. Other users can imitate a controller's command line.
list_command_lines() {
    grep -ls "^Uid:.\($user_id.$user_id\|0.0\)[^0-9]" /proc/[0-9]*/status | while read -r process; do
        [ -u "${process%status}exe" ] || echo "${process%status}cmdline"
    done
}

# Whether such a process has the path $1 on its command line, and an argument like $2. The path is not an argument of grep, which would
# find itself. No zero byte reaches grep, because that of BusyBox reads no further.
# `head` goes on with the next file if a process ends while it is read. GNU `tail` would give up, and hide all later processes.
is_running() {
    list_command_lines | xargs head -c 2097152 /dev/null 2>/dev/null | tr '\0' '\t' | while IFS= read -r line || [ -n "$line" ]; do
        case $line in *"$1"*) printf '%s\n' "$line" ;; esac
    done | grep -qa "$2"
}

read_journal() { if [ -n "$service" ]; then journalctl --unit "$1" --lines 12 --output cat --no-pager | emit journal; fi; }

# Those of earlier attempts too, which are in folders of the data directory.
read_audit_logs() {
    [ -d "$data" ] || return 0
    lines=$(as_user find "$data" -name lost+found -prune -o -name audit.jsonl -exec cat {} +) || fail "an audit log in $data can't be read"
    echo "$lines" | emit audit
}

read_checksums() { for path; do if [ -f "$path" ]; then sha256sum "$path"; fi; done | emit checksums; }

# $1 is the copy that has just arrived, and $2 its checksum.
check_program() {
    [ "$(sha256sum <"$1" | cut -c 1-64)" = "$2" ] || { rm -f "$1"; fail "zk2kraft did not arrive completely"; }
    chmod 755 "$1"
    "$1" --version >/dev/null || { rm -f "$1"; fail "zk2kraft does not run there: use the static program of docs/guides/install.md"; }
}

# Makes the folder into which the program is copied.
prepare_upload() {
    require_roots_folders "${program%/*}" "${own_file%/*}" "${data%/*}"
    make_folder "${program%/*}"
}

# Runs the command $2, with which the copy $1 listens, as our controller's service will run it. The copy is deleted at once, and the
# process ends by itself. It gets no secret, so `nobody` can stand in for a user that systemd does not know yet.
listen() {
    stop_all_listeners
    [ -d /run/systemd/system ] || sandbox=
    runner=$user_id
    if [ -n "$sandbox" ]; then
        is_user "$user" || runner=nobody
        sandbox=$({ decode "$sandbox" && printf '%s\n' "User=$runner" KillMode=process; } | base64)
    fi
    begin_trial "$program"
    # The copy goes even if systemd refuses the unit.
    (run_in_sandbox "$runner" "$2"' >"$trial/result" 2>&1 &
        while [ ! -s "$trial/result" ] && kill -0 $! 2>/dev/null; do sleep 0.05; done
        grep -q ^listening "$trial/result" || wait $! || echo "it ended with exit code $?" >>"$trial/result"') ||
        { rm -f "$1"; exit 1; }
    rm -f "$1"
    if grep -q '^listening' "$trial/result"; then
        emit listening </dev/null
    else
        sed 's/^error: //; s/^ *why://' "$trial/result" | paste -sd : | emit not-listening
    fi
}

is_listener() { tr '\0' ' ' <"/proc/$1/cmdline" 2>/dev/null | grep -q "^$program\.$id\.part controller listen "; }

# An interrupted check may have left one, which would keep the ports from the next check and from the controller.
stop_all_listeners() {
    # shellcheck disable=SC2013 # These paths have no spaces.
    for file in $(grep -laF "$program.$id.part" /proc/[0-9]*/cmdline 2>/dev/null); do
        file=${file#/proc/}
        if is_listener "${file%/cmdline}"; then kill "${file%/cmdline}"; fi
    done
}

inspect_services() {
    if [ -n "$service" ] && [ ! -d /run/systemd/system ]; then emit no-systemd </dev/null; fi
    if is_user "$user"; then emit has-user </dev/null; fi
}

# Runs Kafka's controller alone, on the loopback interface and on a temporary directory. $1 is its encoded file, and $2 the name of its
# listener. It registers with a request to itself, which needs the same right as those of brokers, and leaves its address in the log.
try_kafka_controller() {
    require_java
    begin_scratch
    trap 'as_user sh -c "[ ! -s $scratch/pid ] || kill -9 \$(cat $scratch/pid)" 2>/dev/null || true; wait; end_scratch' EXIT
    port=$((20000 + $$ % 10000))
    while grep -qs ":$(printf %04X $port) " /proc/net/tcp /proc/net/tcp6; do port=$((port + 1)); done
    at=127.0.0.1:$port
    {
        decode "$1"
        printf '\n%s' "listeners=$2://$at" "advertised.listeners=$2://$at" "controller.quorum.voters=$id@$at" "log.dirs=$scratch/data"
    } | write_scratch properties
    as_user env LOG_DIR="$scratch" JAVA_HOME="$java_home" KAFKA_HEAP_OPTS=-Xmx256m sh -c '
        exec >"$0/output" 2>&1
        "$1/kafka-storage.sh" format --cluster-id=dHJpYWwtb2YtcGx1Z2lucw --config "$0/properties" || exit
        echo $$ >"$0/pid"
        exec "$1/kafka-server-start.sh" "$0/properties"' "$scratch" "$release/bin" &
    left=120
    while [ $left -gt 0 ] && kill -0 $! 2>/dev/null && ! as_user grep -qs 'ClusterAuthorizationException\|java\.lang\.[A-Za-z]*Error' "$scratch/output"; do
        if as_user sh -c 'cat "$0"/data/__cluster_metadata-0/*.log' "$scratch" 2>/dev/null | tr -d '\0' | grep -qaF 127.0.0.1; then
            emit registered </dev/null
            return
        fi
        left=$((left - 1))
        sleep 0.5
    done
    as_user grep -s '^Caused by: \|^[a-zA-Z.]*\(Exception\|Error\)' "$scratch/output" | head -n 20 | cut -c 1-300 | emit errors
}

# Reports what the class in the encoded jar $1 prints if it comes before the release's jars. Of two class paths Java takes the last.
try_retry_jar() {
    begin_scratch
    decode "$1" | write_scratch retry.jar
    class=org.apache.kafka.common.errors.AuthorizerNotReadyException
    (run_java "" -cp "$scratch/retry.jar:$release/libs/*" $class) 2>&1 | head -n 20 | emit retry-answer
}

# Reports the object of a verb, whatever its exit code.
run_verb() { as_user "$program" "$@" --json 2>/dev/null | tail -n 1 | emit object; }

# Reports the page of `controller report`. $1 is the encoded audit log, $2 the encoded record, and further flags follow.
make_report() {
    begin_scratch
    decode "$1" | write_scratch audit.jsonl
    decode "$2" | write_scratch record.json
    shift 2
    page=$(as_user "$program" controller report "$@" --data-dir "$data" --audit-log "$scratch/audit.jsonl" --record "$scratch/record.json" --to -)
    printf %s "$page" | emit page
}

is_ours_running() { is_running "$own_file" "$(printf '\tcontroller\trun\t')"; }
is_kafka_running() { [ -f "$kafka_file" ] && is_running "$kafka_file" 'kafka\.Kafka\|kafka-server-start'; }

# Whether a boot starts the unit $1.
is_enabled() { systemctl is-enabled --quiet "$1" 2>/dev/null; }

# Waits $1 tenths of a second at most until our controller has left the directory, and ends the script if it has not.
wait_for_hand_over() {
    left=$1
    while [ -d "$data/raft" ]; do
        left=$((left - 1))
        [ $left -gt 0 ] || exit 0
        sleep 0.1
    done
    if [ -n "$service" ]; then
        # The unit that waits for the hand-over does the same at the same time.
        exec 9<"$(dirname "$kafka_file")"
        flock 9
    fi
    [ -f "$kafka_file" ] || [ -d "$data/before-hand-over/raft" ] || fail "$data was not handed over"
    emit handed-over </dev/null
}

# For a controller that has lost its log: Kafka's begins with an empty one, and fetches the leader's. $1 is its encoded file, and $2 the cluster's id.
format_empty_directory() {
    [ -z "$(as_user find "$data" -mindepth 1 ! -name meta.properties ! -name bootstrap.checkpoint)" ] ||
        fail "$data has no complete log, but is not empty: move it away"
    run_kafka_tool kafka-storage.sh "$1" 'format --config' "--cluster-id=$2" --ignore-formatted
    [ "$status" = 0 ] || fail "$said"
}

require_kafkas_directory() { { [ -f "$kafka_file" ] && [ ! -d "$data/raft" ]; } || fail "$data does not belong to Kafka's controller"; }

require_unused_directory() {
    { [ ! -f "$kafka_file" ] && [ ! -d "$data/before-hand-over/raft" ]; } || fail "$data belongs to Kafka's controller"
    ! is_ours_running || fail "another operator has started the controller again"
}
