# The variables come from the Rust code, and from the other parts of the same script.
# shellcheck shell=sh disable=SC2016,SC2034,SC2154

# For a broker's machine. It follows process.sh. $config is the operator's file. $home is the broker's own folder, with $kraft_config and
# $environment, and $copies the folder in that for what only the migration needs. With systemd $service is the name of its service, and
# $starter the path of our drop-in; otherwise $starter is our start script. $log_dir is the first of its log directories. $agent is the
# folder for its Java agent, or empty.

read_service() {
    date +%s | emit clock
    list_installed "$(if [ -n "$pid" ] && [ ! -f "$kraft_config" ]; then name_java_home; else recall java-home; fi)"
    if [ -z "$service" ] || ! systemctl cat "$service" >/dev/null 2>&1; then return; fi
    systemctl cat "$service" | emit unit
    # A process that is ending has lost its command line, and perhaps its group.
    if [ -n "$pid" ] && ! is_own_service "$service" && grep -qs . "/proc/$pid/cmdline"; then emit other-service </dev/null; fi
    list_zookeeper_services
}

# Prints the report of the broker's process in ZooKeeper mode: the one that runs, or else the one that its switch has stopped.
describe_old_process() (
    find_process "$config"
    if [ -n "$pid" ]; then print_report describe_process; elif [ -f "$copies/process" ]; then cat "$copies/process"; fi
)

read_old_process() {
    report=$(describe_old_process)
    if [ -n "$report" ] || [ -f "$copies/process" ]; then echo "$report" | emit old-process; fi
}

# Prints the value $1 in the report that its switch has kept.
recall() { sed -n "s/^$1 //p" "$copies/process" 2>/dev/null | base64 -d; }

# Whether the operator has changed the file $1 since we wrote it.
is_edited() { [ -f "$1" ] && [ -f "$copies/${1##*/}" ] && ! cmp -s "$1" "$copies/${1##*/}"; }

read_launch() {
    read_old_process
    { ls "$release/libs" 2>/dev/null || true; } | emit jars
    list_servers | awk -v own="$pid" -v user="$user_id" '$1 != own { print $3 == user ? "same-user" : "other-user" }' | emit neighbours
    if is_edited "$environment"; then emit_file edited-environment "$environment"; fi
    [ -n "$service" ] || return 0
    systemctl show "$service" --property TimeoutStopUSec | cut -d = -f 2 | emit stop-timeout
    probe_service
}

# Prints the broker's process, its service and its files.
list_launch_settings() {
    echo "$pid $config $kraft_config $environment $starter $release ${agent:+${agent%/*}/agent.jar}"
    for path in "$config" "$kraft_config" "$environment"; do [ ! -f "$path" ] || with_file "$path" cat || true; done
    [ -z "$pid" ] || cat "/proc/$pid/cmdline" "/proc/$pid/environ" | tr '\0' '\n'
    [ -z "$service" ] || { systemctl cat "$service"; systemctl show "$service" --property Requires,Requisite,BindsTo,PartOf; } || true
}

# Reports a checksum of what a smoke test of its launch depends on: those settings, each file and each folder of jars that they name, the
# release, and the installed Javas. Logs and the contents of other folders are left out, because they change all the time.
fingerprint_launch() {
    date +%s | emit clock
    find_broker
    settings=$(list_launch_settings 2>/dev/null)
    set -- "$release/bin" "$release/libs" "$release/config" ${named_java:+"$named_java/bin/java"}
    # Only what exists gets onto a command line, because a password may look like a path.
    for path in $(echo "$settings" | grep -ao '/[A-Za-z0-9/._+@-]*' | sed 's|^\(.*/\)[^/]*\.jar$|\1|' | sort -u) \
        /usr/lib/jvm/*/bin/java /usr/lib64/jvm/*/bin/java /usr/java/*/bin/java /usr/local/*/bin/java /opt/*/bin/java /opt/java/*/bin/java; do
        [ ! -e "$path" ] || set -- "$@" "$path"
    done
    {
        echo "$settings"
        find -L "$@" -maxdepth 0 -type d -printf '%p %m %U %G\n' -o -type f ! -name '*.log' ! -name '*.out' -printf '%p %i %s %m %C@\n' || true
        find -L "$@" -maxdepth 1 -type f \( -name '*.jar' -o -path "$release/*/*" \) ! -path "$release/logs/*" -printf '%p %i %s %m %C@\n' || true
    } 2>/dev/null | sha256sum | emit fingerprint
}

# Reports the programs of configuration management that run by themselves, and whether the operator's file says that it is generated.
find_configuration_management() {
    for program in puppet chef-client cinc-client salt-minion cf-agent ansible-pull; do
        (PATH=$PATH:/opt/puppetlabs/bin:/var/cfengine/bin && command -v $program) || true
    done | emit managers
    if with_file "$config" grep -qiE '^[[:space:]]*[#!].*(puppet|ansible|chef|salt|do not edit)'; then emit generated </dev/null; fi
}

# Reports the file $2 under the name $1, if it is a text.
emit_script() { if [ -f "$2" ] && with_file "$2" grep -qsI .; then with_file "$2" head -c 65536 | emit "$1"; fi; }

# Reports the services of ZooKeeper whose stop would stop the broker too.
list_zookeeper_services() {
    [ -n "$service" ] || return 0
    for unit in $(systemctl show "$service" --property Requires,Requisite,BindsTo,PartOf 2>/dev/null | cut -d = -f 2); do
        [ "$unit" != "${unit%.service}" ] || continue
        if systemctl show "$unit" --property Id,ExecStart | grep -qi 'zookeeper\|zkServer'; then echo "$unit"; fi
    done | emit zookeeper-services
}

list_variables() { if [ -n "$pid" ]; then cat "/proc/$pid/environ"; else recall environ; fi | tr '\0' '\n'; }

# Has run_kafka_tool set the variable $1 as the broker has it, or reports that it has none.
pass_variable() {
    line=$(list_variables | grep "^$1=" | head -n 1 | sed "s/'/'\\\\''/g")
    if [ -n "$line" ]; then exports="${exports:-}export '$line';"; else emit "unset-$1" </dev/null; fi
}

# Reports the metrics that its arguments choose. Kafka's start script turns JMX on for the broker's own machine, and Java keeps that
# address, which needs no password, in a file.
read_metrics() {
    require_process
    find_jmx_address print_counters
    [ -n "$address" ] || return 0
    { (run_java "" org.apache.kafka.tools.JmxTool --jmx-url "$address" --one-time true --report-format tsv "$@") 2>&1 || true; } | emit metrics
}

# $1 is the number of the log directory $2.
list_log_directory() {
    if [ -n "${pid:-}" ] && [ -d "/proc/$pid/root$2" ] && [ ! -d "$2" ]; then emit "private-$1" </dev/null; fi
    [ -d "$2" ] || return 0
    as_user sh -c 'cd -P "$1" && echo "$(stat -f -c %T .) $PWD"' - "$2" | emit "place-$1"
    [ ! -e "$2/meta.properties" ] || emit_servers_file "meta-$1" "$2/meta.properties" || fail "$(describe_unreadable "$2/meta.properties")"
    as_user sh -c 'cd "$1" && find -L . -mindepth 1 -maxdepth 1 -type d' - "$2" | emit "directories-$1"
    as_user sh -c 'cd "$1" && find -L . -mindepth 2 -maxdepth 2 -name partition.metadata -exec grep -H ^topic_id: {} +' - "$2" | emit "topic-ids-$1"
}

# On ZooKeeper a user's topic may have the name of the metadata log, but never its id. A metadata log gets that before its first record.
is_metadata_log() {
    as_user grep -qs '^topic_id: AAAAAAAAAAAAAAAAAAAAAQ' "$1/partition.metadata" && return
    [ -d "$1" ] && [ ! -s "$1/partition.metadata" ] && has_no_records "$1"
}

# A folder that can't be read may have any.
has_no_records() { found=$(as_user find "$1" -size +0c -name '*.log') && [ -z "$found" ]; }

# The broker names its log directories, so root must not delete anything there that the broker itself could not.
is_in_users_folder() { as_user test -w "${1%/*}"; }

# Reports under the name $1 the files with records of a metadata log in the folder $2, if that exists.
list_metadata_log() {
    if is_metadata_log "$2"; then as_user find "$2" -size +0c \( -name '*.log' -o -name '*.checkpoint' \) | emit "$1"; fi
}

# Reports the meta.properties of the log directory $2, whose number is $1, and the replicas that were set aside there. Those with
# records are marked, because they are never deleted.
read_log_files() {
    as_user test -w "$2" || return 0
    if [ -f "$2/meta.properties" ]; then
        emit_servers_file "meta-$1" "$2/meta.properties" || fail "$(describe_unreadable "$2/meta.properties")"
        describe_rights "meta-$1" "$2/meta.properties"
    fi
    for replica in "$2"/*-stray; do
        [ -e "$replica" ] || continue
        if is_own_stray "$replica"; then echo "own ${replica##*/}"; else echo "other ${replica##*/}"; fi
    done | emit "strays-$1"
}

# Whether $1 is an empty replica that was set aside, of a topic of the controllers' proof. Their names begin with $proof_prefix.
is_own_stray() {
    case ${1##*/} in "${proof_prefix:?}"*-stray) ;; *) return 1 ;; esac
    [ -d "$1" ] && has_no_records "$1"
}

# Reports the rights of the file $2 under the name $1.
describe_rights() {
    stat -L -c %a:%U:%u:%G:%g "$2" | emit "$1-rights"
    if has_access_list "$2"; then emit "$1-access-list" </dev/null; fi
}

# $1 is the encoded jar of the agent. Reports whether the release starts with it.
try_agent() {
    begin_scratch
    decode "$1" | write_scratch agent.jar
    if said=$(run_java "" "-javaagent:$scratch/agent.jar" -version 2>&1); then
        emit agent-works </dev/null
    else
        printf %s "$said" | emit agent-refused
    fi
    end_scratch
}
