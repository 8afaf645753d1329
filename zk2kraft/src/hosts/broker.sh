# For a broker's machine. $config is the broker's file, and $stop and $start are commands. With systemd $service is the name of its
# service, and $drop_in the path of the file that selects the release. $log_dir is the first of its log directories.

read_service() {
    if [ -n "$service" ] && systemctl cat "$service" >/dev/null 2>&1; then systemctl cat "$service" | emit unit; fi
    # A process that is ending has lost its command line, and perhaps its group.
    if [ -n "$pid" ] && group=$(cat "/proc/$pid/cgroup" 2>/dev/null) && grep -q . "/proc/$pid/cmdline" 2>/dev/null; then
        echo "$group" | emit cgroup
    fi
    emit_file kept "$(readlink -f "$config").zookeeper"
}

read_failure() {
    [ -n "$service" ] && has_failed "$service" || return 0
    journalctl --unit "$service" --lines 15 --output cat --no-pager | emit journal
}

# The environment of the process that runs, and then that of its service.
list_variables() {
    {
        [ -z "$pid" ] || tr '\0' '\n' <"/proc/$pid/environ" || true
        [ -z "$service" ] || {
            systemctl show "$service" --property Environment | sed 's/^Environment=//' | tr ' ' '\n'
            systemctl show "$service" --property EnvironmentFiles | sed 's/^[^=]*=//; s/ .*//' | xargs -r cat || true
        } | tr -d "\"'"
    } 2>/dev/null
}

# The next start may use another Java than the process that runs. Kafka's script has added the old release's jars to its class path.
find_java() {
    java_home=$(list_variables | sed -n 's/^JAVA_HOME=//p' | tail -n 1)
    class_path=$(list_variables | sed -n 's/^CLASSPATH=//p' | tail -n 1 | tr : '\n' | grep -v '/bin/\.\./' | paste -s -d : -)
}

# Has run_kafka_tool set the variable $1 as the broker has it, or reports that it has none.
pass_variable() {
    line=$(list_variables | grep "^$1=" | head -n 1 | sed "s/'/'\\\\''/g")
    if [ -n "$line" ]; then exports="${exports:-}export '$line';"; else emit "unset-$1" </dev/null; fi
}

# Reports the metrics that its arguments choose. Kafka's start script turns JMX on for the broker's own machine, and Java keeps that
# address, which needs no password, in a file.
read_metrics() {
    address=$(LC_ALL=C grep -ahos 'service:jmx:rmi://[0-9.]*/stub/[[:graph:]]*' "/proc/$pid/root/tmp/hsperfdata_$user/$pid" | head -n 1)
    port=$(tr '\0' '\n' <"/proc/$pid/cmdline" | sed -n 's/^-Dcom.sun.management.jmxremote.port=//p' | tail -n 1)
    address=${address:-${port:+service:jmx:rmi:///jndi/rmi://localhost:$port/jmxrmi}}
    [ -n "$address" ] || return 0
    { run_java "$user" "" org.apache.kafka.tools.JmxTool --jmx-url "$address" --one-time true --report-format tsv "$@" 2>&1 || true; } | emit metrics
}

# The broker itself has written that file.
find_user() { user=$(stat -c %U "$log_dir/meta.properties"); }

list_log_directory() {
    emit_file "meta-$1" "$2/meta.properties"
    [ -d "$2" ] || return 0
    (cd "$2" && find -L . -mindepth 1 -maxdepth 1 -type d) | emit "directories-$1"
    (cd "$2" && find -L . -mindepth 2 -maxdepth 2 -name partition.metadata -exec grep -H '^topic_id:' {} +) | emit "topic-ids-$1"
}

# On ZooKeeper a user's topic may have the name of the metadata log, but never its id. A metadata log gets that before its first record.
is_metadata_log() {
    grep -qs '^topic_id: AAAAAAAAAAAAAAAAAAAAAQ' "$1/partition.metadata" && return
    [ -d "$1" ] && [ ! -s "$1/partition.metadata" ] && [ -z "$(find "$1" -size +0c -name '*.log')" ]
}

# Reports under the name $1 the files with records of a metadata log in the folder $2, if that exists.
list_metadata_log() {
    if is_metadata_log "$2"; then find "$2" -size +0c \( -name '*.log' -o -name '*.checkpoint' \) | emit "$1"; fi
}

# An earlier run may still be at work, and this one must not stop the broker again.
lock() {
    exec 9<"$config.zookeeper"
    flock -n 9 || fail "another restart of this broker is still running"
}

# $1 and $2 are the encoded new file and drop-in. The release changes before the file, because Kafka 4 refuses the old file, while Kafka 3
# would run with the new one.
restart_in_kraft_mode() {
    config=$(readlink -f "$config")
    find_user
    if ! grep -q '^process\.roles=' "$config" && ! cmp -s "$config" "$config.zookeeper"; then
        cp -p "$config" "$config.zookeeper"
        sync "$config.zookeeper"
    fi
    [ -f "$config.zookeeper" ] || fail "$config is for KRaft mode, and there is no $config.zookeeper for a way back: put the old file there"
    lock
    run_command "$stop"
    if [ -n "$service" ]; then
        put "$drop_in" root 644 "$2"
        systemctl daemon-reload
    fi
    # It may have passwords that the old one did not have.
    put "$config" "$user" 600 "$1"
    run_command "$start"
}

# $1 is the broker's copy of the metadata log. The copy of the old file goes last, because it shows that something is left to do.
return_to_zookeeper_mode() {
    config=$(readlink -f "$config")
    lock
    run_command "$stop"
    ! is_metadata_log "$1" || rm -rf "$1"
    cp -p "$config.zookeeper" "$config.new"
    sync "$config.new"
    mv "$config.new" "$config"
    remove_drop_in
    run_command "$start"
    rm "$config.zookeeper"
}

remove_drop_in() {
    [ -n "$service" ] || return 0
    rm -f "$drop_in"
    rmdir "$(dirname "$drop_in")" 2>/dev/null || true
    systemctl daemon-reload
}

# For a broker that runs in ZooKeeper mode, although its restart or its return was begun.
forget_restart() {
    config=$(readlink -f "$config")
    lock
    ! grep -q '^process\.roles=' "$config" || fail "$config is for KRaft mode, although the broker runs in ZooKeeper mode"
    remove_drop_in
    rm "$config.zookeeper"
}
