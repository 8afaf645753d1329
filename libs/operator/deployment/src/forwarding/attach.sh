# The variables come from the Rust code, and from the other parts of the same script.
# shellcheck shell=sh disable=SC2016,SC2034,SC2154

# Gives orders to the forwarding agent in the running broker $pid, always as that broker's user. It follows process.sh. $java_home is a
# Java 16 or later, or empty. HotSpot opens a socket for that when it finds a file of its user and gets SIGQUIT, which needs no JDK.

# Comes before each call for a known process. A container's scripts may run as root although its broker does not.
become_owner() {
    require_process
    [ "${has_one_tenant:-false}" = false ] || set_user "$(read_owner "$pid")"
}

# Runs a command as the broker's user, with the broker's own /tmp as descriptor 7. systemd may have given it a private one.
in_brokers_tmp() {
    if [ "${has_one_tenant:-false}" = false ]; then as_user "$@" 7<"/proc/$pid/root/tmp"; else as_user "$@" 7</tmp; fi
}

# The id by which the process knows itself.
read_own_pid() { awk -v own="$pid" '$1 == "NSpid:" { own = $NF } END { print own }' "/proc/$pid/status"; }

has_socket() { in_brokers_tmp sh -c '[ -S "$0" ] && [ -O "$0" ]' "/proc/self/fd/7/.java_pid$(read_own_pid)"; }

# SIGQUIT would end a process that does not catch it.
catches_quit() { grep -qs '^SigCgt:.*[4-7c-f]$' "/proc/$pid/status"; }

find_brokers_java() {
    java=$(as_user readlink "/proc/$pid/exe" 2>/dev/null) || java=$(readlink "/proc/$pid/exe")
    [ -x "$java" ] || java=$(name_java_home)/bin/java
    [ -x "$java" ] && [ -z "$(find_open_part "$java" "$user_id")" ] && echo "$java"
}

# Prints a Java that can use a Unix socket.
find_socket_java() {
    if [ -n "${java_home:-}" ]; then java=$java_home/bin/java; else java=$(find_brokers_java) || return 1; fi
    as_user grep -qsE '^JAVA_VERSION="(1[6-9]|[2-9][0-9])' "$(dirname "$(readlink -f "$java")")/../release" && echo "$java"
}

has_perl() { as_user perl -MSocket -e 1 2>/dev/null; }

# BusyBox's `test -w` looks only at the mode, and so misses a file system that is read-only.
can_write_tmp() { created=$(in_brokers_tmp mktemp /proc/self/fd/7/zk2kraft.XXXXXXXX 2>/dev/null) && in_brokers_tmp rm -f "$created"; }

# Prints why no agent can be attached to the process, or nothing.
find_attach_obstacle() {
    options=$({ list_words && tr '\0 ' '\n' <"/proc/$pid/environ"; } 2>/dev/null || true)
    if option=$(echo "$options" | grep -oE -m 1 -e '-XX:(\+DisableAttachMechanism|-EnableDynamicAgentLoading)$'); then
        echo "its Java forbids that with $option"
    elif grep -qs libj9vm "/proc/$pid/maps"; then
        echo "its Java is OpenJ9, and not HotSpot"
    elif ! can_write_tmp; then
        echo "it can't write to /tmp"
    elif [ "${has_one_tenant:-false}" = true ] && ! has_perl && ! has_spare_memory; then
        echo "its container has no Perl, and less than 200 MiB to spare for a second Java"
    elif ! has_socket && ! catches_quit; then
        echo "its Java does not catch SIGQUIT, and has no socket in /tmp"
    elif ! has_perl && ! find_socket_java >/dev/null; then
        echo "its machine has neither Perl nor Java 16 or later, so nothing can reach its Java's socket"
    fi
}

run_small_java() {
    JAVA_TOOL_OPTIONS='' JDK_JAVA_OPTIONS='' in_brokers_tmp sh -c 'cd "$0" 2>/dev/null; java=$1; shift
        exec "$java" -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Xmx96m "$@"' "$(readlink "/proc/$pid/cwd")" "$@"
}

# Prints `ok` if the agent in the encoded jar $1 would work, or else the reason. The broker's process is only read.
try_forwarding() (
    obstacle=$(find_attach_obstacle)
    [ -z "$obstacle" ] || { echo "$obstacle" && exit; }
    java=$(find_brokers_java) || { echo "its Java is gone, or another user can change it" && exit; }
    begin_scratch
    decode "$1" | write_scratch forwarding.jar
    CLASSPATH=$(read_class_path):$scratch/forwarding.jar run_small_java "$java" zk2kraft.ForwardingAgent 2>&1 | tail -n 1
)

open_socket() {
    ! has_socket || return 0
    trigger=/proc/self/fd/7/.attach_pid$(read_own_pid)
    in_brokers_tmp sh -c 'rm -f "$0" && set -C && : >"$0"' "$trigger" || return 1
    tenths=0
    while [ $tenths -lt 200 ] && ! has_socket && catches_quit; do
        # A Java that is still starting ignores the signal.
        [ $((tenths % 50)) != 0 ] || as_user sh -c 'kill -QUIT "$0"' "$pid"
        sleep 0.1
        tenths=$((tenths + 1))
    done
    in_brokers_tmp rm -f "$trigger"
    has_socket
}

# Sends its input to the broker's Java, and prints the reply. $1 is the encoded jar.
exchange() (
    socket=/proc/self/fd/7/.java_pid$(read_own_pid)
    if has_perl; then
        in_brokers_tmp perl -MSocket -e 'alarm 60; socket(S, PF_UNIX, SOCK_STREAM, 0) && connect(S, sockaddr_un($ARGV[0])) or die "$!\n";
            local $/; syswrite S, <STDIN>; print <S>' "$socket"
    else
        begin_scratch
        decode "$1" | write_scratch forwarding.jar
        run_small_java "$(find_socket_java)" -cp "$scratch/forwarding.jar" zk2kraft.AttachSocket "$socket"
    fi
)

# Prints the answer of the agent in the encoded jar $1 to the encoded order $2, or else why there is none.
order_agent() (
    obstacle=$(find_attach_obstacle)
    [ -z "$obstacle" ] || { echo "$obstacle" && exit; }
    open_socket || { echo "its Java has not opened its socket in /tmp" && exit; }
    folder=$(in_brokers_tmp mktemp -d /proc/self/fd/7/zk2kraft.XXXXXXXX)
    trap 'in_brokers_tmp rm -rf "$folder"' EXIT
    decode "$1" | in_brokers_tmp sh -c 'cat >"$0"' "$folder/forwarding.jar"
    decode "$2" | in_brokers_tmp sh -c 'cat >"$0"' "$folder/order"
    seen=/tmp/${folder##*/}
    reply=$(printf '%s\0' 1 load instrument false "$seen/forwarding.jar=$seen" | exchange "$1" 2>&1) || true
    in_brokers_tmp cat "$folder/answer" 2>/dev/null || echo "its Java has not run the agent: $(echo "$reply" | tr '\n' ' ')"
)

# Whether the process may have the agent. Java keeps its jar open. If it has not, there is nothing to switch off.
may_have_agent() (
    # Root in a container may lack the right to follow these links.
    files=$({ ls -l "/proc/$pid/fd" || as_user ls -l "/proc/$pid/fd"; } 2>/dev/null) || true
    case $files in */zk2kraft.*/forwarding.jar*) ;; *' -> '*) exit 1 ;; esac
)

# Gives the encoded order $3 to each new process of the broker with the file $1, unless that is for KRaft mode. $2 is the jar. It never ends.
keep_attached() {
    while :; do
        find_process "$1"
        if [ -n "$pid" ] && { catches_quit || has_socket; }; then
            as_user grep -qs '^ *process\.roles' "$1" || for pause in 2 10 0; do
                answer=$(order_agent "$2" "$3" 2>&1) || true
                echo "process $pid: $answer" >&2
                { [ "$answer" != ok ] && [ -d "/proc/$pid" ]; } || break
                sleep $pause
            done
            while [ -d "/proc/$pid" ]; do sleep 1; done
        fi
        sleep 0.5
    done
}
