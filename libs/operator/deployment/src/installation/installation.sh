# The variables come from the Rust code.
# shellcheck shell=sh disable=SC2016,SC2154

# Reports each of these files that exists under its path, and a list with their owners, groups and modes. One without a name
# has its number.
read_files() {
    for path; do emit_file "$path" "$path"; done
    for path; do
        [ ! -f "$path" ] || stat -L -c '%n %U %u %G %g %a' "$path"
    done | sed -E 's/ UNKNOWN ([0-9]+)/ \1 \1/g; s/ [0-9]+ ([^ ]+) [0-9]+ ([0-7]+)$/ \1 \2/' | awk '!seen[$0]++' | emit files
}

# Prints the files in the folder $1 that the other arguments name.
list_named_files() {
    folder=$1
    shift
    for path in "$folder"/*; do if grep -qsF "$path" "$@"; then echo "$path"; fi; done
}

# Prints a name for each process whose folder in /proc is in the input. Its arguments may have passwords.
name_processes() {
    cut -d / -f 3 | sort -u | while read -r pid; do
        unit=$(sed -n 's|.*/\([^/]*\.service\)$|\1|p' "/proc/$pid/cgroup" 2>/dev/null | head -n 1)
        name=$(cat "/proc/$pid/comm" 2>/dev/null) || continue
        echo "process $pid ($name${unit:+, $unit})"
    done
}

# The arguments are ZooKeeper's ports, as /proc/net/tcp has them.
list_zookeeper_users() {
    for port; do
        cat /proc/net/tcp /proc/net/tcp6 2>/dev/null | awk -v port=":$port\$" '$4 == "01" && $3 ~ port { print $10 }'
    done | while read -r inode; do
        find /proc/[0-9]*/fd -lname "socket:?$inode?" 2>/dev/null || true
    done | name_processes | grep -v '(zk2kraft' | sed 's/$/ is connected to it/'
    [ -d /run/systemd/system ] || return 0
    for unit in $(systemctl list-units --all --plain --no-legend --type service '*zookeeper*' | awk '$2 == "loaded" { print $1 }'); do
        for other in $(systemctl show "$unit" --property RequiredBy,WantedBy,BoundBy,ConsistsOf | cut -d = -f 2); do
            case $other in *zookeeper*) ;; *.service) echo "$other requires or wants $unit" ;; esac
        done
    done
}

# Reports what decides how the broker with the service $1 and the folder $2 starts: the unit, its files of variables, and our two files.
read_launch_files() {
    emit_file settings "$2/server.properties"
    emit_file environment "$2/kafka-env.sh"
    emit_file launcher "$2/start.sh"
    [ -n "$1" ] || return 0
    systemctl cat "$1" | emit unit
    systemctl show "$1" --property Environment | sed 's/^[^=]*=//' | emit variables
    systemctl show "$1" --property EnvironmentFiles | sed 's/^[^=]*=//; s/ (.*//' | while read -r path; do
        [ ! -f "$path" ] || { with_file "$path" cat && echo; }
    done | emit variable-files
}

# Reports the file $2 under the name $1, if it is a text.
read_script() { if [ -f "$2" ] && with_file "$2" grep -qsI .; then with_file "$2" head -c 65536 | emit "$1"; fi; }

# Prints each of the encoded paths in $1, a tab, and where it leads. Only what exists gets onto a command line, because a password may
# look like a path.
follow_paths() {
    decode "$1" | as_user sh -c '
        while read -r path; do
            if [ -e "$path" ] || [ -d "${path%/*}/" ] && [ "${path%/*}" ]; then printf "%s\t%s\n" "$path" "$(readlink -m "$path")"; fi
        done'
}

# Prints the links in these folders, and in those directly below them, as follow_paths does.
follow_links() {
    as_user find -H "$@" -mindepth 1 -maxdepth 2 -type l -exec sh -c 'for path; do printf "%s\t%s\n" "$path" "$(readlink -m "$path")"; done' - {} + \
        2>/dev/null || true
}

# $1 is the broker's service, and $2 the folder of an old release or the link to it.
list_release_users() {
    find /proc/[0-9]*/fd /proc/[0-9]*/cwd -maxdepth 1 \( -lname "$2" -o -lname "$2/*" \) 2>/dev/null | name_processes | sed "s|\$| has files open in $2|"
    grep -RlsF -e "$2/" /etc/systemd/system /etc/cron* /var/spool/cron | grep -vF -e "/${1:-no service}" -e "/${1%%@*}@.service" | sed "s|\$| names $2|"
}
