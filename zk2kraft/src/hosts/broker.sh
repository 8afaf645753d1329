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

# The next start may use another Java than the process that runs.
find_java() {
    java_home=$({
        [ -z "$pid" ] || tr '\0' '\n' <"/proc/$pid/environ" || true
        if [ -n "$service" ]; then
            systemctl show "$service" --property Environment | sed 's/^Environment=//' | tr ' ' '\n'
            systemctl show "$service" --property EnvironmentFiles | sed 's/^[^=]*=//; s/ .*//' | xargs -r cat || true
        fi
    } 2>/dev/null | tr -d "\"'" | sed -n 's/^JAVA_HOME=//p' | tail -n 1)
}

# The broker itself has written that file.
find_user() { user=$(stat -c %U "$log_dir/meta.properties"); }

list_log_directory() {
    emit_file "meta-$1" "$2/meta.properties"
    [ -d "$2" ] || return 0
    (cd "$2" && find -L . -mindepth 1 -maxdepth 1 -type d) | emit "directories-$1"
    (cd "$2" && find -L . -mindepth 2 -maxdepth 2 -name partition.metadata -exec grep -H '^topic_id:' {} +) | emit "topic-ids-$1"
}

# Reports under the name $1 the files with records of a metadata log in the folder $2, if that exists.
list_metadata_log() {
    if [ -d "$2" ]; then find "$2" -size +0c \( -name '*.log' -o -name '*.checkpoint' \) | emit "$1"; fi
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
    rm -rf "$1"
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
