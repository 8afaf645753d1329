# The variables come from the Rust code, and from the other parts of the same script.
# shellcheck shell=sh disable=SC2034,SC2154

# Reads a broker's process, $pid, and changes nothing.

# Prints the id and the file of each of Kafka's servers on this machine.
list_servers() {
    # Many images have no `ps`.
    processes=$(ps -eww -o pid= -o args= 2>/dev/null ||
        for process in /proc/[0-9]*; do echo "${process#/proc/} $(tr '\0\n' '  ' <"$process/cmdline")"; done 2>/dev/null)
    echo "$processes" | awk '$2 ~ /java$/ { for (i = 3; i < NF; i++) if ($i == "kafka.Kafka") { print $1, $(i + 1); next } }'
}

# Sets $pid to the process with the file $1, or to nothing. The command line may have a relative path.
find_process() {
    servers=$(list_servers)
    pid=$(echo "$servers" | awk -v path="$1" -v exact="${2:-}" '
        exact { if ($2 == path) { print $1; exit } next }
        { sub(/^[.\/]*/, "", $2) }
        $2 && substr(path, length(path) - length($2) + 1) == $2 { print $1; exit }')
}

list_words() { tr '\0' '\n' <"/proc/$pid/cmdline"; }

# Sets $address to that of its JMX, or to nothing. $1 is Java's file of counters for it. BusyBox's grep stops at a zero byte.
find_jmx_address() {
    address=$(LC_ALL=C tr -c '!-~' '\n' 2>/dev/null <"$1" | grep -o 'service:jmx:rmi://[0-9.]*/stub/.*' | head -n 1)
    port=$(list_words | sed -n 's/^-Dcom.sun.management.jmxremote.port=//p' | tail -n 1)
    address=${address:-${port:+service:jmx:rmi:///jndi/rmi://localhost:$port/jmxrmi}}
}

read_variable() { tr '\0' '\n' <"/proc/$pid/environ" | sed -n "s/^$1=//p" | head -n 1; }

# Prints the folder of its Java as that was named, because an update replaces the folder behind a link.
name_java_home() {
    java=$(list_words | head -n 1)
    if [ "$java" = java ]; then
        java=$(read_variable JAVA_HOME)/bin/java
        [ "$java" != /bin/java ] || java=$(PATH=$(read_variable PATH) && command -v java) || java=
    fi
    echo "${java%/bin/java}"
}

# Prints each entry of its class path, a tab, and the absolute path of what that stands for.
list_class_path() (
    cd "/proc/$pid/cwd" || return
    entries=$(list_words | sed -n '/^-cp$\|^-classpath$\|^--class-path$/{n;p;}' | tail -n 1)
    echo "${entries:-$(read_variable CLASSPATH)}" | tr : '\n' | while read -r entry; do
        case $entry in */*) named=${entry%/*} ;; '') continue ;; *) named=. ;; esac
        [ "$named" = "${last:-}" ] || real=$(readlink -m "$named/") last=$named
        case $entry in *\*) set -- "$real"/*.jar ;; *) set -- "$real/${entry##*/}" ;; esac
        for path; do [ ! -e "$path" ] || printf '%s\t%s\n' "$entry" "$path"; done
    done
)

# Reports what is compared after a restart. A process may close a file or end at any moment.
describe_activity() {
    { cat "/proc/$pid/cmdline" || true; } | emit words
    find "/proc/$pid/fd" -lname 'socket:*' -printf '%l\n' | cat - "/proc/$pid/net/tcp" "/proc/$pid/net/tcp6" |
        awk '/^socket:/ { own[$1] } $4 == "0A" && ("socket:[" $10 "]") in own { sub(/.*:/, "", $2); print $2 }' | emit ports
    find "/proc/$pid/fd" -xtype f ! -perm -u=r ! -name 1 ! -name 2 ! -lname '* (deleted)' -printf '%l\n' | emit written-files
} 2>/dev/null

describe_process() {
    describe_activity
    owner=$(stat -c %U "/proc/$pid")
    # A program with the setuid bit seems to be root's, but its real user is the one that has started it.
    awk '$1 == "Uid:" { print $2 }' "/proc/$pid/status" | emit real-uid
    emit environ <"/proc/$pid/environ"
    { stat --printf 'User: %U\nGroup: %G\n' "/proc/$pid" && echo "Directory: $(readlink "/proc/$pid/cwd")" &&
        cat "/proc/$pid/status" "/proc/$pid/limits"; } | emit status
    cut -f 1 /proc/sys/net/ipv4/ip_local_port_range | emit first-ephemeral-port
    list_class_path | emit class-path
    name_java_home | emit java-home
    path=$(list_words | sed -n 's/^-Dlog4j\.configuration=\(file:\)\?//p' | tail -n 1)
    (cd "/proc/$pid/cwd" && [ -f "$path" ] && sha256sum <"$path") | emit logging-checksum
    path=$(readlink "/proc/$pid/fd/1") || path=
    if [ "$path" = /dev/null ] || run_as "$owner" test -f "$path" -a -w "$path"; then
        echo "$path" | emit output
        sed -n 's/^flags://p' "/proc/$pid/fdinfo/1" | emit output-flags
    fi
}

# Whether the service $1 has started the process, and runs nothing else that would be lost with its ExecStart.
is_own_service() {
    if ! grep -qs "/system\.slice/\(.*/\)\?$1\$" "/proc/$pid/cgroup"; then
        # `su` in an init script moves the process into a login session.
        grep -qs '/session-[^/]*\.scope$' "/proc/$pid/cgroup" || return 1
        [ "$(systemctl show "$1" --property SubState 2>/dev/null)" = SubState=exited ] || return 1
    fi
    case $1 in rc-local.* | rc.local.* | cloud-* | ssh* | cron*) return 1 ;; esac
    # shellcheck disable=SC2013 # These paths have no spaces.
    for file in $(grep -ls "/$1\$" /proc/[0-9]*/cgroup); do
        [ "$file" != "/proc/$pid/cgroup" ] || continue
        program=$(readlink "${file%cgroup}exe") || continue
        program=${program##*/}
        case ${program% (deleted)} in sh | bash | dash | su | runuser | sudo | sleep | tail | tee | cat | logger | systemd*) ;; *) return 1 ;; esac
    done
}

find_service() {
    for name in $(sed -n 's|.*/\([^/]*\.service\)$|\1|p' "/proc/$pid/cgroup" | head -n 1) kafka.service kafka-server.service; do
        if is_own_service "$name"; then echo "${name%.service}" | emit service && return; fi
    done
}
