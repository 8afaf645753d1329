# The variables come from the Rust code, and from the other parts of the same script.
# shellcheck shell=sh disable=SC2016,SC2034,SC2154

# Lists what is installed for the release in the folder $release, and runs its tools. $java_home is the Java that the Rust code has
# chosen from that list. It is empty if there is none, or if the release may not be run.

# Prints the folder $2 of a Java if it has one: where it was found ($1), its major version, and a part that another user can change.
describe_java() {
    case $2 in '' | [!/]* | *[!A-Za-z0-9/._+@-]*) return ;; esac
    [ -x "$2/bin/java" ] || return 0
    real_home=$(dirname "$(dirname "$(readlink -f "$2/bin/java")")") version=
    open=$(find_open_part "$2/bin/java" "$user_id")
    [ -n "$open" ] || open=$(find_open_part "$real_home/lib" "$user_id")
    if [ -z "$open" ] && as_user test -x "$2/bin/java"; then
        version=$({ as_user grep -s ^JAVA_VERSION= "$real_home/release" || as_user "$2/bin/java" -version 2>&1; } |
            sed -n 's/.*\(VERSION=\|version \)"\(1\.\)\?\([0-9]*\).*/\3/p' | head -n 1)
    fi
    printf '%s\t%s\t%s\t%s\n' "$1" "$2" "$version" "$open"
}

# Reports the release, and the Javas: $named_java if the operator has named one, or else the server's own in $1 and all that are installed.
list_installed() {
    if [ -x "$release/bin/kafka-server-start.sh" ]; then (cd "$release/libs" && ls -d kafka-clients-*) | emit clients-jar; fi
    for name in bin libs config; do find_open_part "$release/$name" "$user_id"; done | head -n 1 | emit release-open-part
    (cd -P "$release" 2>/dev/null && pwd) | emit release-folder
    if [ -n "${named_java:-}" ]; then
        { describe_java named "$named_java" && describe_java server "${1:-}"; } | emit javas
        return
    fi
    default=$(command -v java) || default=
    {
        describe_java server "${1:-}"
        for java in /usr/lib/jvm/* /usr/lib64/jvm/* /usr/java/* /usr/local/* /opt/* /opt/java/*; do describe_java installed "$java"; done
        describe_java default "${JAVA_HOME:-}"
        describe_java default "${default%/bin/java}"
    } | emit javas
}

require_java() { [ -n "${java_home:-}" ] || fail "the release in $release can't be run here: \`zk2kraft check\` says why"; }

# Runs Java with the jars of the release, of $class_path, and of the class path $1. Its arguments follow.
run_java() {
    require_java
    jars="$release/libs/*${class_path:+:$class_path}${1:+:$1}"
    shift
    limit=
    ! command -v timeout >/dev/null || limit="timeout 60"
    # shellcheck disable=SC2086 # It is two words, or none.
    as_user $limit "$java_home/bin/java" -Duser.language=en -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Xmx256m -cp "$jars" "$@"
}

# Reports under the name $1 what Java says when it loads the class $3, without running anything of it, and `loaded` if it has no
# complaint. $2 is as for run_java.
load_class() { if run_java "$2" --dry-run "$3" 2>&1; then echo loaded; fi | emit "$1"; }

# A second Java counts towards a container's limit, and the kernel would kill the larger one.
has_spare_memory() {
    limit=$(cat /sys/fs/cgroup/memory.max /sys/fs/cgroup/memory/memory.limit_in_bytes 2>/dev/null | head -n 1)
    used=$(cat /sys/fs/cgroup/memory.stat /sys/fs/cgroup/memory/memory.stat 2>/dev/null | awk '$1 == "anon" || $1 == "total_rss" { print $2 }')
    case $limit in '' | max) return ;; esac
    [ $((limit - ${used:-0})) -gt 209715200 ]
}

# Sets $scratch to a new folder of the server's user. Its files may have passwords, so it goes when the script ends.
begin_scratch() {
    scratch=$(as_user mktemp -d)
    trap end_scratch EXIT
    trap 'exit 1' HUP INT PIPE TERM
}

end_scratch() { as_user rm -rf "$scratch"; }

# Writes its standard input into the file $1 there.
write_scratch() { as_user sh -c 'cat >"$0"' "$scratch/$1"; }

# Reports as `kafka` what the tool $1 of the release prints, and its exit code. $2 is the encoded content of a file whose path follows the
# argument $3. More arguments may follow.
run_kafka_tool() {
    require_java
    begin_scratch
    tool=$release/bin/$1 flag=$3
    decode "$2" | write_scratch properties
    shift 3
    # These variables may be passwords too, and their names are that user's choice. So only that user's shell reads them.
    printf %s "${exports:-}" | write_scratch variables
    status=0
    # In a container the tool would inherit the options, and so the ports, of the server.
    # shellcheck disable=SC2086 # $flag may be two words.
    said=$(as_user env JMX_PORT= KAFKA_JMX_OPTS= KAFKA_OPTS= LOG_DIR="$scratch" JAVA_HOME="$java_home" ${class_path:+CLASSPATH="$class_path"} \
        sh -c '. "$0" && exec "$@"' "$scratch/variables" "$tool" $flag "$scratch/properties" "$@" 2>&1) || status=$?
    end_scratch
    printf %s "$said" | emit kafka
    echo $status | emit kafka-status
}
