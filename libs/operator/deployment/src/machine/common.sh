# The variables come from the Rust code, and from the other parts of the same script.
# shellcheck shell=sh disable=SC2016,SC2034,SC2154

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

# Reports its standard input under the name $1. The report has a descriptor of its own, which no other user's process inherits.
emit() { { printf '%s ' "$1"; base64 | tr -d '\n'; echo; } >&3; }

# Prints what a function reports, so that it can become one value of our own report.
print_report() { "$@" 3>&1 >/dev/null; }

# The body of a command that prints the file $1 in base64. It refuses a pipe or a device, which may have no end.
print_encoded='[ -f "$1" ] && [ "$(wc -c <"$1")" -le 33554432 ] && base64 <"$1"'

encode_file() { with_file "$1" sh -c "$print_encoded" - 2>/dev/null; }

describe_unreadable() { echo "$1 can't be read by $user, or is not a regular file of at most 32 MiB"; }

# Reports the file $2 under the name $1, if it exists. A switch may create or remove it meanwhile, so it must exist before and after
# a failure to be unreadable.
emit_file() {
    [ -e "$2" ] || return 0
    if content=$(encode_file "$2"); then decode "$content" | emit "$1"; elif [ -e "$2" ]; then fail "$(describe_unreadable "$2")"; fi
}

# The same for a path that the server has chosen. It fails if the server's user can't read the file.
emit_servers_file() {
    content=$(as_user sh -c "$print_encoded" - "$2" 2>/dev/null) || return 1
    decode "$content" | emit "$1"
}

# Reports the name $1 without a value, if the path $2 exists.
emit_presence() { if [ -e "$2" ]; then emit "$1" </dev/null; fi; }

# printf is a part of the shell, so its arguments are on no command line. A label may come before the base64. The shell's own
# `${1#*:}` would take minutes to find that a jar has none.
decode() { printf %s "$1" | sed '1s/^[a-z]*://' | base64 -d; }

# Creates the folder $1 with the owner $2 and the mode $3, unless it exists. Others may write to the folder above, as to /var/log, so
# root changes only an empty folder that it has entered.
create_folder() (
    [ ! -d "$1" ] || exit 0
    make_folder "$(dirname "$1")"
    if [ "$user_id" = "$own_id" ]; then
        install -d -o "$2" -m "$3" "$1"
    elif enter_folder "$(dirname "$1")" && { mkdir -m "$3" "./${1##*/}" || [ -d "./${1##*/}" ]; } && enter_folder "$1"; then
        [ -n "$(ls -A)" ] || chown "$2" .
    else
        fail "$1 was not created"
    fi
)

make_folder() { create_folder "$1" "$own_id" 755; }

# Replaces the file $1 at once with the encoded content $2. The command $3 fills the temporary file "$part" from its standard input, and
# gives it its rights. It has the further arguments as $2 and so on.
replace_file() (
    path=$1 content=$2 fill=$3
    shift 3
    decode "$content" | work_in "${path%/*}" sh -c '
        part=$(mktemp "./$1.XXXXXX") || exit
        { '"$fill"' && sync "$part" && mv "$part" "./$1" && sync .; } || { rm -f "$part"; exit 1; }
    ' - "${path##*/}" "$@" >&2 || fail "$path was not written. In a folder that is not root's alone, $user must be able to write"
)

# Replaces the file $1 at once. $2 is its owner, $3 its mode, and $4 its encoded content.
put() {
    make_folder "${1%/*}"
    replace_file "$1" "$4" 'cat >"$part" && chown "$2" "$part" && chmod "$3" "$part"' "$2" "$3"
}

# The same with the owner and the rights of the file $2 in the same folder, and the encoded content $3.
put_like() { replace_file "$1" "$3" 'cp -p "./$2" "$part" && mode=$(stat -c %a "$part") && chmod u+w "$part" && cat >"$part" && chmod "$mode" "$part"' "${2##*/}"; }

# Deletes the file or the folder $1 for good.
remove() {
    [ -e "$1" ] || return 0
    work_in "${1%/*}" sh -c 'rm -rf "./$1" && sync .' - "${1##*/}" >&2
}

has_checksum() { [ -f "$1" ] && [ "$(with_file "$1" sha256sum | cut -c 1-64)" = "$2" ]; }

has_same_content() { content=$(encode_file "$1") && [ "$content" = "$(encode_file "$2")" ]; }

# Whether any of these paths exists.
has_any() {
    for path; do [ ! -e "$path" ] || return 0; done
    return 1
}

# Runs a command that starts or stops a server. The server must keep neither our output nor our lock open.
run_command() {
    said=$(mktemp)
    status=0
    (umask 022 && exec sh -c "$1") >"$said" 2>&1 3>&- 9>&- || status=$?
    [ $status = 0 ] || tail -n 10 "$said" >&2
    rm -f "$said"
    [ $status = 0 ] || fail "this has ended with $status: $1"
}

# Reports the clock, the available memory, and the free space in the folder $1, or where it would be created.
inspect_machine() {
    date +%s | emit clock
    awk '/^MemAvailable:/ { print int($2 / 1024) }' /proc/meminfo | emit available-mib
    place=$1
    while [ ! -d "$place" ]; do place=$(dirname "$place"); done
    df -Pk "$place" | tail -n 1 | emit free-space
}

# Reports the first address that this machine has for the name $1.
resolve_name() { { getent ahosts "$1" || true; } | awk 'NR == 1 { print $1 }' | emit address; }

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
            timeout 5 bash -c ': <"/dev/tcp/$1/$2"' - "${address%:*}" "${address##*:}" 2>/dev/null || echo "$address" &
        done
        wait
    } | emit closed-ports
}
