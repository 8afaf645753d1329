# The variables come from the Rust code, and from the other parts of the same script.
# shellcheck shell=sh disable=SC2034,SC2154

# For a container. It follows broker.sh, and replaces some of the functions before it. It runs as the container's user, perhaps with BusyBox, and on a root that can't be written.

# A container has one tenant, so it does not matter who owns its processes.
adopt_process() { pid=$1; }

print_counters() { cat /tmp/hsperfdata_*/"$pid"; }

describe_container() {
    emit words <"/proc/$pid/cmdline"
    { cat "/proc/$pid/environ" 2>/dev/null || true; } | emit environ
    { echo "Directory: $(readlink "/proc/$pid/cwd")" && cat "/proc/$pid/status"; } | emit status
    emit name </proc/sys/kernel/hostname
    awk -v name="$(cat /proc/sys/kernel/hostname)" '{ for (i = 2; i <= NF; i++) if ($i == name) print $1 }' /etc/hosts | emit addresses
    cat /proc/net/tcp /proc/net/tcp6 2>/dev/null | awk '$4 == "0A" { sub(/.*:/, "", $2); print $2 }' | emit ports
}

# Reports the file of the broker that runs, if one does.
read_running_file() {
    server=$(list_servers | head -n 1)
    [ -z "$server" ] || (cd "/proc/${server%% *}/cwd" 2>/dev/null || true; emit file <"${server##* }")
}

# Reports the file $2 under the name $1, or only `large-$1` if that is a jar or has more than 100 KiB.
read_named_file() {
    case $2 in /proc/* | /sys/* | /dev/* | *.log) return ;; esac
    [ -f "$2" ] || return 0
    if [ "$2" = "${2%.jar}" ] && [ "$(wc -c <"$2")" -le 102400 ]; then emit "$1" <"$2"; else emit "large-$1" </dev/null; fi
}

# Reports when the container was created, and when each of these files was last changed. Kubernetes knows only the second, in which an
# init container may have ended too. The runtime makes the link /dev/fd anew for each container.
read_change_times() {
    TZ=UTC stat -c %z /dev/fd | emit created
    for path; do [ ! -f "$path" ] || printf '%s\t%s\n' "$(TZ=UTC stat -L -c %z "$path")" "$path"; done | emit changed
}

# Reports the container's variables, and the file $1 if it exists.
read_chart_sources() {
    emit variables </proc/$$/environ
    [ ! -f "$1" ] || emit source <"$1"
}

# Reports what the encoded script $1 makes of the encoded files $2 and $3, as server.properties and secrets.properties.
try_shared_files() {
    begin_scratch
    decode "$2" | write_scratch server.properties
    decode "$3" | write_scratch secrets.properties
    decode "$1" | write_scratch start.sh
    said=$(folder=$scratch bash "$scratch/start.sh" 2>&1 >"$scratch/filled") || fail "$said"
    emit filled <"$scratch/filled"
}

# As in broker.sh, but with the broker's own Java and its jars, $class_path, because the new release is in another image.
read_metrics() {
    has_spare_memory || { emit no-memory </dev/null && return; }
    find_jmx_address print_counters
    [ -n "$address" ] || return 0
    for tool in org.apache.kafka.tools.JmxTool kafka.tools.JmxTool; do
        said=$(run_jmx_tool "$@")
        case $said in *'Could not find or load main class'*) ;; *) break ;; esac
    done
    # The tool of old releases fails at a pattern. Without any name it reads all beans, for the attributes that $1 and $2 choose.
    case $said in *NullPointerException*) said=$(run_jmx_tool "$1" "$2") ;; esac
    echo "$said" | emit metrics
}

run_jmx_tool() {
    JAVA_TOOL_OPTIONS='' timeout 60 "$(list_words | head -n 1)" -Duser.language=en -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Xmx64m \
        -cp "$class_path" "$tool" --jmx-url "$address" --one-time true --report-format tsv "$@" 2>&1 || true
}

# Sets $release to the folder of Kafka in the image, and reports what is there.
inspect_image() {
    script=$(command -v kafka-server-start.sh) || script=
    for release in "${script%/bin/*}" "${KAFKA_HOME:-}" /opt/kafka /opt/*/kafka /kafka ''; do
        [ ! -x "$release/bin/kafka-server-start.sh" ] || [ ! -d "$release/libs" ] || break
    done
    echo "$release" | emit release
    list_installed
}

# Reports those of its arguments that are neither a path nor a program here.
list_missing() { for name; do [ -e "$name" ] || command -v "$name" >/dev/null || echo "$name"; done | emit missing; }

# Reports what Java says if it does not start with these options.
try_options() { said=$("$java_home/bin/java" "$@" -Xms8m -Xmx64m -version 2>&1) || echo "$said" | head -n 2 | emit refused-options; }

# For the operator's machine. Reports as `log-0` the summary of what a command prints, such as `kubectl logs`, unless that fails.
summarize_command() {
    cd "$OLDPWD" || return
    failure=$(mktemp)
    summary=$({ "$@" || echo failed >"$failure"; } | summarize_log)
    [ -s "$failure" ] || echo "$summary" | emit log-0
    rm -f "$failure"
}
