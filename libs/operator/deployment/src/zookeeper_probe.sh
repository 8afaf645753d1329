# The variables come from the Rust code, and from the other parts of the same script.
# shellcheck shell=sh disable=SC2034,SC2154

# It follows process.sh. $1 is the encoded jar of the probe, and $2 its encoded settings, which may have passwords. Without a $java_home
# the probe runs with the Java of the broker's process.
probe_zookeeper() {
    if [ -z "$java_home" ] && [ -n "$pid" ]; then
        java_home=$(name_java_home)
        [ -z "$(find_open_part "$java_home/bin/java" "$user_id")" ] || java_home=
    fi
    [ -n "$java_home" ] || return 0

    # In a container these may have the broker's agents, with their ports.
    unset JAVA_TOOL_OPTIONS JDK_JAVA_OPTIONS
    begin_scratch
    release=$scratch
    decode "$1" | write_scratch probe.jar
    { decode "$2" | run_java "$scratch/probe.jar" zk2kraft.ZooKeeperProbe 2>&1 || true; } | emit probe
}
