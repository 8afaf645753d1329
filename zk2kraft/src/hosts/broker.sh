# For a broker's machine. $config is the broker's file, and $stop and $start are commands. With systemd $service is the name of its
# service, and $drop_in the path of the file that selects the release. $log_dir is the first of its log directories. $agent is the
# folder for its Java agent, or empty.

read_service() {
    if [ -n "$service" ] && systemctl cat "$service" >/dev/null 2>&1; then systemctl cat "$service" | emit unit; fi
    # A process that is ending has lost its command line, and perhaps its group.
    if [ -n "$pid" ] && group=$(cat "/proc/$pid/cgroup" 2>/dev/null) && grep -q . "/proc/$pid/cmdline" 2>/dev/null; then
        echo "$group" | emit cgroup
    fi
    emit_file kept "$(readlink -f "$config").zookeeper"
    if is_upgrade_begun; then emit upgrade-begun </dev/null; fi
}

# The copy of the old file is no evidence, because it may stay when the upgrade is undone.
upgrade_comment='# Added for the upgrade to Kafka 3.9:'
is_upgrade_begun() { grep -qsxF "$upgrade_comment" "$config"; }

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

# $1 and $2 are the encoded Agent.java and build.sh. Sets $jar to the encoded result, or reports why there is none. The release's jars are
# run by the broker's user. An operator may have put a jar beside $agent, for a Java without a compiler.
build_agent() {
    folder=$(mktemp -d) jar=
    decode "$1" >"$folder/Agent.java"
    decode "$2" >"$folder/build.sh"
    [ -z "$agent" ] || [ ! -f "$(dirname "$agent")/agent.jar" ] || cp "$(dirname "$agent")/agent.jar" "$folder"
    chown -R "$user" "$folder"
    if said=$(run_as "$user" env ${java_home:+JAVA_HOME="$java_home"} sh "$folder/build.sh" "$release/libs" 2>&1); then
        jar=$(run_as "$user" base64 "$folder/agent.jar")
        emit agent-built </dev/null
    else
        printf %s "$said" | emit agent-refused
    fi
    rm -rf "$folder"
}

# The script beside the jar adds it to whatever KAFKA_OPTS the service has.
install_agent() {
    [ -n "$jar" ] || fail "the agent was not built: $said"
    put "$agent/agent.jar" "$(id -un)" 644 "$jar"
    [ -n "$service" ] || return 0
    start_script=$(printf '%s\n' '#!/bin/sh' "export KAFKA_OPTS=\"-javaagent:$agent/agent.jar \${KAFKA_OPTS:-}\"" \
        "exec $release/bin/kafka-server-start.sh \"\$@\"" | base64)
    put "$agent/bin/kafka-server-start.sh" "$(id -un)" 755 "$start_script"
}

delete_agent() {
    [ -n "$agent" ] || return 0
    rm -f "$agent/agent.jar" "$agent/bin/kafka-server-start.sh"
    rmdir "$agent/bin" "$agent" "$(dirname "$agent")" 2>/dev/null || true
}

# $1 is the encoded drop-in without the agent.
start_without_agent() {
    [ -d "$agent" ] || return 0
    if grep -qsF "$agent/bin/" "$drop_in"; then put "$drop_in" root 644 "$1"; fi
    systemctl daemon-reload
    ! systemctl show "$service" --property ExecStart --property Environment | grep -qF "$agent/" ||
        fail "another file of $service names $agent: take that out"
    delete_agent
    emit agent-removed </dev/null
}

# $1 is its name. The drop-in for the new release overrules it.
remove_interim_drop_in() {
    [ -f "$drop_in" ] && [ -f "$(dirname "$drop_in")/$1" ] || return 0
    rm "$(dirname "$drop_in")/$1"
    systemctl daemon-reload
    emit interim-removed </dev/null
}

# $1 are the encoded lines for the broker's file, which its old release accepts too. $2 and $3 are the name of a drop-in, and its
# encoded content.
restart_with_interim_release() {
    config=$(readlink -f "$config")
    is_upgrade_begun && [ -f "$config.before-upgrade" ] || cp -p "$config" "$config.before-upgrade"
    exec 9<"$config.before-upgrade"
    flock -n 9 || fail "another restart of this broker is still running"
    upgraded=$({ cat "$config" && { is_upgrade_begun || printf '\n%s\n' "$upgrade_comment"; } && decode "$1"; } | base64)
    put "$config" "$(stat -c %U:%G "$config")" "$(stat -c %a "$config")" "$upgraded"
    if [ -n "$service" ]; then
        put "$(dirname "$drop_in")/$2" root 644 "$3"
        systemctl daemon-reload
    fi
    run_command "$stop"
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

# $1 and $2 are the encoded new file and drop-in, and the arguments of require_topic_ids follow. The release changes before the file, because
# Kafka 4 refuses the old file, while Kafka 3 would run with the new one.
restart_in_kraft_mode() {
    new_config=$1 new_drop_in=$2
    shift 2
    config=$(readlink -f "$config")
    find_user
    if ! grep -q '^process\.roles=' "$config" && ! cmp -s "$config" "$config.zookeeper"; then
        cp -p "$config" "$config.zookeeper"
        sync "$config.zookeeper"
    fi
    [ -f "$config.zookeeper" ] || fail "$config is for KRaft mode, and there is no $config.zookeeper for a way back: put the old file there"
    lock
    run_command "$stop"
    require_topic_ids "$@"
    if [ -n "$service" ]; then
        put "$drop_in" root 644 "$new_drop_in"
        systemctl daemon-reload
    fi
    # It may have passwords that the old one did not have.
    put "$config" "$user" 600 "$new_config"
    run_command "$start"
}

# A release before 3.6 does not start beside a replica that KRaft mode has set aside. $old_release is the folder of the release to
# return to, or empty if that is not known. The arguments are the log directories.
refuse_strays() {
    if [ -n "${old_release:-}" ] && ls "$old_release"/libs/kafka_2.*-3.[6-9].*.jar >/dev/null 2>&1; then return 0; fi
    strays=$(find "$@" -mindepth 1 -maxdepth 1 -name '*-stray' 2>/dev/null || true)
    [ -z "$strays" ] || fail "its old release may be before 3.6, which does not start beside replicas that were set aside, so move these out of log.dirs first:" $strays
}

# KRaft mode has given each of these log directories an id. Releases before 3.7 don't start unless all have the same meta.properties.
forget_directory_ids() {
    [ $# -gt 1 ] || return 0
    for directory; do
        file=$directory/meta.properties
        grep -qs '^directory\.id=' "$file" || continue
        put "$file" "$(stat -c %U:%G "$file")" "$(stat -c %a "$file")" "$(grep -v '^directory\.id=' "$file" | base64)"
    done
}

# $1 is the broker's copy of the metadata log, and its log directories follow. The copy of the old file goes last, because it shows that something is left to do.
return_to_zookeeper_mode() {
    config=$(readlink -f "$config")
    metadata_log=$1
    shift
    lock
    refuse_strays "$@"
    run_command "$stop"
    ! is_metadata_log "$metadata_log" || rm -rf "$metadata_log"
    forget_directory_ids "$@"
    cp -p "$config.zookeeper" "$config.new"
    sync "$config.new"
    mv "$config.new" "$config"
    remove_drop_in
    delete_agent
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
    delete_agent
    rm "$config.zookeeper"
}
