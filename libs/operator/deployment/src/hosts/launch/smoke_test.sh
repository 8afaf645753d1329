# The variables come from the Rust code, and from the other parts of the same script.
# shellcheck shell=sh disable=SC2034,SC2154

# Runs a launch beside the server that it will replace. $sandbox has the encoded lines of a service like the server's, which is
# $service, or is empty without one.

# Sets $trial to a new folder beside the path $1, because a service may not see /tmp, and nothing may be run from /run. It belongs to
# root, so the server's user can't put a link in the place of a file.
begin_trial() {
    require_roots_folders "$1"
    trial=$(mktemp -d "$1.zk2kraft-trial.XXXXXX")
    case $service in *@*) instance=@${service#*@} ;; *) instance=.service ;; esac
    trial_unit=zk2kraft-trial-${trial##*.}$instance
    trap 'rm -rf "$trial"; [ -z "$sandbox" ] || rm -f "/run/systemd/system/$trial_unit"' EXIT
    trap 'exit 1' INT TERM
    chmod 755 "$trial"
}

# Runs the script $2. $1 is the user of the service, or else the server's. It may write the files `output` and `result` in $trial.
# With `public` as $3 the script has no secret, and stays root's.
run_in_sandbox() {
    printf '%s\n' "trial=$trial; exec >$trial/output 2>&1; echo" "$2" >"$trial/run"
    touch "$trial/output" "$trial/result"
    chown "$1" "$trial/output" "$trial/result"
    if [ "${3:-}" = public ]; then chmod 644 "$trial/run"; else chown "$1" "$trial/run"; fi
    if [ -z "$sandbox" ]; then
        as_user env -i PATH=/usr/local/bin:/usr/bin:/bin timeout 100 sh "$trial/run" || true
        return
    fi
    printf '%s\n' '[Service]' "$(decode "$sandbox")" Type=oneshot TimeoutStartSec=100 "ReadWriteDirectories=$trial" \
        "ExecStart=-/bin/sh $trial/run" >"/run/systemd/system/$trial_unit"
    systemctl start "$trial_unit" 2>/dev/null || systemctl reset-failed "$trial_unit" || true
    [ -s "$trial/output" ] ||
        fail "systemd can't start a process with the settings of $service: $(journalctl --unit "$trial_unit" --output cat --no-pager | grep -i fail)"
}

# Reports what a process inherits from the service. systemd has too many rules for that to be worked out from the unit.
# Root may run this script, because the sandbox lacks any user that our own drop-in names.
probe_service() {
    owner=$(systemctl show "$service" --property User | cut -d = -f 2)
    # shellcheck disable=SC2016 # The inner shell expands them.
    run_in_sandbox "${owner:-root}" 'PATH=/usr/bin:/bin; cat /proc/$$/environ >"$trial/result"
        printf "%s\n" "User: $(id -un)" "Group: $(id -gn)" "Directory: $(pwd -P)"; cat /proc/$$/status /proc/$$/limits' public
    emit environ <"$trial/result"
    emit status <"$trial/output"
}

# $1 is the encoded smoke_test_java.sh, and $2 has the ports that are in use. The script $3 sets variables, and $4 starts Kafka with --version.
try_launch() {
    put "$trial/bin/java" "$own_id" 755 "$1"
    run_in_sandbox "$user_id" "$3
export ZK2KRAFT_JAVA=\"\${JAVA_HOME:+\$JAVA_HOME/bin/}java\" ZK2KRAFT_PORTS='$2' ZK2KRAFT_RESULT=$trial/result JAVA_HOME=$trial
$4 && echo launched"
    emit words <"$trial/result"
    tail -n 200 "$trial/output" | emit output
}
