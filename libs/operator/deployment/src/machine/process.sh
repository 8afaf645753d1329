# The variables come from the Rust code, and from the other parts of the same script.
# shellcheck shell=sh disable=SC2016,SC2034,SC2154

# Finds a broker's process, $pid, and reads it. It changes nothing.
#
# Any user can give a process the command line of a broker, but not the broker's user. So a process only counts if it is $user's.

# Prints the ids of the groups in a process's status, which is the input. The first is its own.
list_groups() { awk '$1 == "Gid:" { groups = $2 } $1 == "Groups:" { for (i = 2; i <= NF; i++) groups = groups "," $i } END { print groups }'; }

# Prints the id of the user of the process $1. Fails for a program such as su or sudo, which seems to be root's even if another user has
# started it.
read_owner() {
    [ ! -u "/proc/$1/exe" ] && awk '$1 == "Uid:" && $2 == $3 && $2 == $4 { print $2; found = 1 } END { exit !found }' "/proc/$1/status" 2>/dev/null
}

# Prints when the process $1 has started, in ticks since the boot. An id is used again, but not within one tick.
read_start_time() { sed 's/.*) //' "/proc/$1/stat" 2>/dev/null | tail -n 1 | cut -d ' ' -f 20; }

# Prints the id, the start time, the user's id and the file of each process that looks like one of Kafka's servers.
list_servers() {
    # Many images have no `ps`.
    processes=$(ps -eww -o pid= -o args= 2>/dev/null ||
        for process in /proc/[0-9]*; do echo "${process#/proc/} $(tr '\0\n' '  ' <"$process/cmdline")"; done 2>/dev/null)
    echo "$processes" | awk '$2 ~ /java$/ { for (i = 3; i < NF; i++) if ($i == "kafka.Kafka") { print $1, $(i + 1); next } }' |
        while read -r process file; do
            if owner=$(read_owner "$process"); then echo "$process $(read_start_time "$process") $owner $file"; fi
        done
}

# The same before the broker's user is known. Only root can put a process into a system service, so if one of them has a broker, the
# processes of other users don't count.
list_candidates() {
    servers=$(list_servers)
    users=$(echo "$servers" | while read -r process _ owner _; do
        unit=$(sed -n 's|^[^/]*/system\.slice/\(.*/\)\?\([^/]*\)\.service$|\2|p' "/proc/$process/cgroup" 2>/dev/null | head -n 1)
        case $unit in '' | cron* | atd | ssh* | kafka-controller-*) ;; *) printf ' %s ' "$owner" ;; esac
    done)
    echo "$servers" | awk -v users="$users" 'users == "" || index(users, " " $3 " ")'
}

# Sets $pid to $1 if that is still $user's process with the start time $2, and otherwise to nothing. Its service may have given it
# further groups, with which it reads its files.
adopt_process() {
    pid=
    owner=$(read_owner "${1:-none}") || return 0
    groups=$(list_groups 2>/dev/null <"/proc/$1/status") || return 0
    [ "$owner" = "$user_id" ] && [ "$(read_start_time "$1")" = "$2" ] || return 0
    pid=$1 user_groups=$groups
    user_group=${user_groups%%,*}
}

# Sets $pid to $user's process with the file $1, or to nothing. The one that was adopted comes first. Its command line may have a
# relative path, unless there is a $2.
find_process() {
    found=$(list_servers | awk -v user="$user_id" -v known="${pid:-}" -v path="$1" -v exact="${2:-}" '
        $3 != user { next }
        {
            ending = $4
            sub(/^(\.\.?\/)*/, "", ending)
            is_relative_match = $4 !~ /^\// && substr(path, length(path) - length(ending)) == "/" ending
            if (($4 == path || (is_relative_match && !exact)) && (!found || $1 == known)) found = $1 " " $2
        }
        END { print found }')
    adopt_process "${found% *}" "${found#* }"
}

require_process() { [ -n "$pid" ] || fail "the broker's process has just ended"; }

# Reports `holds-lock` if the process has the lock of one of these log directories open for writing, as a broker has from its start on.
check_lock() {
    require_process
    find "/proc/$pid/fd" -lname '*/.lock' -perm -u=w 2>/dev/null | while read -r descriptor; do
        for directory; do
            if [ "$(stat -L -c %d:%i "$descriptor")" = "$(stat -L -c %d:%i "/proc/$pid/root$directory/.lock" 2>/dev/null)" ]; then
                emit holds-lock </dev/null
            fi
        done
    done
}

list_words() { tr '\0' '\n' <"/proc/$pid/cmdline"; }

# Sets $address to that of its JMX, or to nothing. $1 is a command that prints Java's counters for it. BusyBox's grep stops at a zero byte.
find_jmx_address() {
    address=$("$1" 2>/dev/null | LC_ALL=C tr -c '!-~' '\n' | grep -o 'service:jmx:rmi://[0-9.]*/stub/.*' | head -n 1)
    port=$(list_words | sed -n 's/^-Dcom.sun.management.jmxremote.port=//p' | tail -n 1)
    address=${address:-${port:+service:jmx:rmi:///jndi/rmi://localhost:$port/jmxrmi}}
}

# Any user can create Java's folder for these counters before the broker does. The descriptor leads into the /tmp that the broker sees.
print_counters() {
    for folder in "/proc/$pid/root/tmp"/hsperfdata_*; do
        { [ -d "$folder" ] && [ ! -L "$folder" ]; } || continue
        as_user sh -c 'cd -P /proc/self/fd/7/ && [ "$(find . -maxdepth 0 -uid "$1" ! -perm /022)" ] && [ -f "$2" ] && cat "$2"' \
            - "$user_id" "$pid" 7<"$folder" || true
    done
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

read_class_path() {
    entries=$(list_words | sed -n '/^-cp$\|^-classpath$\|^--class-path$/{n;p;}' | tail -n 1)
    echo "${entries:-$(read_variable CLASSPATH)}"
}

# Prints each entry of its class path, a tab, and the absolute path of what that stands for.
list_class_path() {
    read_class_path | tr : '\n' | as_user sh -c '
        cd "$1" 2>/dev/null
        while read -r entry; do
            case $entry in */*) named=${entry%/*} ;; "") continue ;; *) named=. ;; esac
            [ "$named" = "${last:-}" ] || real=$(readlink -m "$named/") last=$named
            case $entry in *\*) set -- "$real"/*.jar ;; *) set -- "$real/${entry##*/}" ;; esac
            for path; do [ ! -e "$path" ] || printf "%s\t%s\n" "$entry" "$path"; done
        done' - "$(readlink "/proc/$pid/cwd")"
}

# Reports what is compared after a restart. A process may close a file or end at any moment.
describe_activity() {
    { cat "/proc/$pid/cmdline" || true; } | emit words
    find "/proc/$pid/fd" -lname 'socket:*' -printf '%l\n' | cat - "/proc/$pid/net/tcp" "/proc/$pid/net/tcp6" |
        awk '/^socket:/ { own[$1] } $4 == "0A" && ("socket:[" $10 "]") in own { sub(/.*:/, "", $2); print $2 }' | emit ports
    find "/proc/$pid/fd" -xtype f ! -perm -u=r ! -name 1 ! -name 2 ! -lname '* (deleted)' -printf '%l\n' | emit written-files
} 2>/dev/null

describe_process() {
    describe_activity
    directory=$(readlink "/proc/$pid/cwd")
    group=$(getent group "$user_group" | cut -d : -f 1)
    emit environ <"/proc/$pid/environ"
    { printf '%s\n' "User: $user" "Group: ${group:-$user_group}" "Directory: $directory" && cat "/proc/$pid/status" "/proc/$pid/limits"; } |
        emit status
    cut -f 1 /proc/sys/net/ipv4/ip_local_port_range | emit first-ephemeral-port
    list_class_path | emit class-path
    name_java_home | emit java-home
    path=$(list_words | sed -n 's/^-Dlog4j\.configuration=\(file:\)\?//p' | tail -n 1)
    as_user sh -c 'cd "$1"; [ -f "$2" ] && sha256sum <"$2"' - "$directory" "$path" 2>/dev/null | emit logging-checksum
    path=$(readlink "/proc/$pid/fd/1") || path=
    if [ "$path" = /dev/null ] || as_user test -f "$path" -a -w "$path"; then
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

# Reports the certificates in the Java keystore $1, whose password is encoded in $2. The broker's own Java is not always on the PATH.
list_certificates() {
    keytool=$(command -v keytool) || keytool=
    if [ -n "$pid" ]; then
        own=$(dirname "$(readlink "/proc/$pid/exe")")/keytool
        if [ -x "$own" ] && [ -z "$(find_open_part "$own" "$user_id")" ]; then keytool=$own; fi
    fi
    { [ -n "$keytool" ] && [ -z "$(find_open_part "$keytool" "$user_id")" ]; } || fail "there is no keytool that only root and $user can change"
    # The password goes through the standard input, because other users can see a command line.
    listing=$(decode "$2" | as_user "$keytool" -list -rfc -keystore "$1")
    echo "$listing" | emit list
}
