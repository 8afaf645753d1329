# The variables come from the Rust code, and from the other parts of the same script.
# shellcheck shell=sh disable=SC2034,SC2154

# The beginning of every script that zk2kraft runs on another machine.
set -eu
umask 077
# A script goes on if its connection breaks.
trap '' HUP PIPE
PATH=$PATH:/usr/sbin:/sbin
cd /

# In dash, echo takes backslashes for escapes, so the \0 or \c in any process's arguments would hide the rest of a text.
echo() { printf '%s\n' "$*"; }

fail() { echo "$*" >&2; exit 1; }

# Reports its standard input under the name $1.
emit() { printf '%s ' "$1"; base64 | tr -d '\n'; echo; }

# Reports the file $2 under the name $1, if it exists.
emit_file() { if [ -e "$2" ]; then emit "$1" <"$2"; fi; }

# Reports the name $1 without a value, if the path $2 exists.
emit_presence() { if [ -e "$2" ]; then emit "$1" </dev/null; fi; }

# printf is a part of the shell, so its arguments are on no command line.
decode() { printf %s "$1" | base64 -d; }

make_folder() { (umask 022 && mkdir -p "$1"); }

# Replaces the file $1 at once. $2 is its owner, $3 its mode, and $4 its encoded content.
put() {
    make_folder "$(dirname "$1")"
    part=$(mktemp "$1.XXXXXX")
    { decode "$4" >"$part" && chown "$2" "$part" && chmod "$3" "$part" && sync "$part" && mv "$part" "$1"; } ||
        { rm -f "$part"; fail "$1 was not written"; }
    sync "$(dirname "$1")"
}

# Deletes the file or the folder $1 for good.
remove() {
    [ -e "$1" ] || return 0
    rm -rf "$1"
    sync "$(dirname "$1")"
}

has_checksum() { [ -f "$1" ] && [ "$(sha256sum <"$1" | cut -c 1-64)" = "$2" ]; }

# Whether any of these paths exists.
has_any() {
    for path; do [ ! -e "$path" ] || return 0; done
    return 1
}

# Runs a command that starts or stops a server. The server must keep neither our output nor our lock open.
run_command() {
    said=$(mktemp)
    status=0
    (umask 022 && exec sh -c "$1") >"$said" 2>&1 9>&- || status=$?
    [ $status = 0 ] || tail -n 10 "$said" >&2
    rm -f "$said"
    [ $status = 0 ] || fail "this has ended with $status: $1"
}

# Reports the clock, the available memory, the release in the folder $release, and the free space in the folder $1, or where it would be created.
inspect_machine() {
    date +%s | emit clock
    awk '/^MemAvailable:/ { print int($2 / 1024) }' /proc/meminfo | emit available-mib
    if [ -x "$release/bin/kafka-server-start.sh" ]; then (cd "$release/libs" && ls -d kafka-clients-*) | emit clients-jar; fi
    place=$1
    while [ ! -d "$place" ]; do place=$(dirname "$place"); done
    df -Pk "$place" | tail -n 1 | emit free-space
}

# In a container a user may have no name.
is_own_user() { [ "$1" = "$(id -u)" ] || [ "$(id -u "$1" 2>/dev/null)" = "$(id -u)" ] || { [ "$1" = UNKNOWN ] && ! id -un >/dev/null 2>&1; }; }

is_user() { is_own_user "$1" || id "$1" >/dev/null 2>&1; }

# Runs a command as the user $1.
run_as() {
    as_user=$1
    shift
    if is_own_user "$as_user"; then "$@"; else runuser -u "$as_user" -- "$@"; fi
}

# Reports the first MiB of the file $3 under the name $2, if the user $1 can read it.
emit_file_as() { if run_as "$1" test -f "$3" -a -r "$3" 2>/dev/null; then run_as "$1" head -c 1048576 "$3" | emit "$2"; fi; }

# Prints the major version of the Java in the folder $1, if $user can run that.
read_java_version() {
    case $1 in '' | [!/]* | *[!A-Za-z0-9/._+@-]*) return ;; esac
    { [ -x "$1/bin/java" ] && run_as "$user" test -x "$1/bin/java"; } || return 0
    { grep -s ^JAVA_VERSION= "$(dirname "$(readlink -f "$1/bin/java")")/../release" || run_as "$user" "$1/bin/java" -version 2>&1; } |
        sed -n 's/.*\(VERSION=\|version \)"\(1\.\)\?\([0-9]*\).*/\3/p' | head -n 1
}

# Sets $java_home to a Java for the release: $named_java if the operator has named one, or else the server's own in $1, or else one
# that is installed. Releases with long-term support come first, and links before the folders that an update replaces.
find_java() {
    own_java=${1:-} needed=17 places="in the usual places"
    if ls "$release"/libs/kafka-clients-3.* >/dev/null 2>&1; then needed=8; fi
    default=$(command -v java) || default=
    # shellcheck disable=SC2046 # A path with a space can't be used anyway.
    set -- "$own_java" $(for pattern in '*-17*' '*-21*' '*'; do
        find /usr/lib/jvm /usr/lib64/jvm /usr/java /usr/local /opt /opt/java -maxdepth 1 -name "$pattern" 2>/dev/null |
            awk '{ print length, $0 }' | sort -n | cut -d ' ' -f 2
    done) "${JAVA_HOME:-}" "${default%/bin/java}"
    if [ -n "${named_java:-}" ]; then set -- "$named_java" && places="in $named_java"; fi
    for java_home; do
        version=$(read_java_version "$java_home")
        [ "${version:-0}" -ge $needed ] || continue
        echo "$java_home" | emit java-home
        echo "$version" | emit java-version
        [ "$java_home" != "$own_java" ] || emit java-is-own </dev/null
        return
    done
    java_home=
    echo $needed | emit java-needed
    echo "$places" | emit java-places
}

# Runs Java as the user $1, with the jars of the release, of $class_path, and of the class path $2. Its arguments follow.
run_java() {
    java_user=$1 jars="$release/libs/*${class_path:+:$class_path}${2:+:$2}"
    shift 2
    limit=
    ! command -v timeout >/dev/null || limit="timeout 60"
    # shellcheck disable=SC2086 # It is two words, or none.
    run_as "$java_user" $limit "${java_home:+$java_home/bin/}java" -Duser.language=en -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Xmx256m -cp "$jars" "$@"
}

# Reports under the name $1 what Java says when it loads the class $4, without running anything of it, and `loaded` if it has no
# complaint. $2 and $3 are as for run_java.
load_class() { if run_java "$2" "$3" --dry-run "$4" 2>&1; then echo loaded; fi | emit "$1"; }

# Reports as `kafka` what a tool of the release prints, and its exit code. $1 is the user, $2 the tool, and $3 the encoded content of a
# file whose path follows the argument $4. More arguments may follow.
run_kafka_tool() {
    [ -n "${java_home:-}" ] || find_java
    folder=$(mktemp -d)
    # The file has passwords, and the script may end at any command.
    trap 'rm -rf "$folder"' EXIT
    trap 'exit 1' HUP INT PIPE TERM
    tool_user=$1 tool=$release/bin/$2 flag=$4
    decode "$3" >"$folder/properties"
    shift 4
    # These variables may be passwords too, and their names are that user's choice. So only that user's shell reads them.
    printf %s "${exports:-}" >"$folder/variables"
    chown -R "$tool_user" "$folder"
    status=0
    # shellcheck disable=SC2016,SC2086 # The inner shell expands its arguments, and $flag may be two words.
    said=$(run_as "$tool_user" env LOG_DIR="$folder" ${java_home:+JAVA_HOME="$java_home"} ${class_path:+CLASSPATH="$class_path"} \
        sh -c '. "$0" && exec "$@"' "$folder/variables" "$tool" $flag "$folder/properties" "$@" 2>&1) || status=$?
    rm -rf "$folder"
    printf %s "$said" | emit kafka
    echo $status | emit kafka-status
}

# Whether systemd has given up on the service $1, or starts it in vain again and again.
has_failed() {
    systemctl is-failed --quiet "$1" 2>/dev/null && return
    [ "$(systemctl show "$1" --property SubState 2>/dev/null)" = SubState=auto-restart ] &&
        [ "$(systemctl show "$1" --property NRestarts | cut -d = -f 2)" -ge 3 ] 2>/dev/null
}

# Reports those of its arguments, each HOST:PORT, that can't be connected to.
try_ports() {
    command -v bash >/dev/null && command -v timeout >/dev/null || return 0
    {
        for address; do
            # shellcheck disable=SC2016 # The inner shell expands them.
            timeout 5 bash -c ': <"/dev/tcp/$1/$2"' - "${address%:*}" "${address##*:}" 2>/dev/null || echo "$address" &
        done
        wait
    } | emit closed-ports
}
