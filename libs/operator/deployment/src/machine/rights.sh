# The variables come from the Rust code, and from the other parts of the same script.
# shellcheck shell=sh disable=SC2016,SC2034,SC2154

# Keeps root in root's folders. Every script has these functions, and begins with `set_user`, which names the server's user.
#
# - A path from zk2kraft.toml is opened only through `work_in` or `with_file`. They choose between root and that user.
# - A path that a server has chosen, such as a log directory or a keystore, is opened only through `as_user`.
# - A program is run only if `find_open_part` finds nothing. It never does in a container, where $has_one_tenant is true.

own_id=$(id -u)
# PAM may have given root a temporary folder that the server's user can't enter.
[ "$own_id" != 0 ] || unset TMPDIR TMP

is_user() { [ "$1" = "$own_id" ] || id "$1" >/dev/null 2>&1; }

# Prints a user id that no account and no process has.
find_unused_id() (
    id=$((61184 + $$ % 4096))
    while getent passwd $id >/dev/null || grep -qs "^Uid:.${id}[^0-9]" /proc/[0-9]*/status; do id=$((id + 1)); done
    echo $id
)

# Makes $1 the server's user, or else the user who runs this script. Until that user is created, an unused id stands in for it, because
# other services run as `nobody`, and could read what a smoke test is given.
set_user() {
    user=${1:-$own_id}
    if user_id=$(id -u "$user" 2>/dev/null); then
        user_group=$(id -g "$user") user_groups=$(id -G "$user" | tr ' ' ,) user=$(id -un "$user")
        return
    fi
    case $own_id:$user in
    0:*[!0-9]*) user_id=$(find_unused_id) ;;
    *:*[!0-9]*) user_id=$own_id ;;
    *) user_id=$user ;;
    esac
    user_group=$user_id user_groups=$user_id
}

# Runs a command as the server's user. Unlike runuser, chroot takes an id without an account, and opens no session that is logged.
as_user() {
    if [ "$user_id" = "$own_id" ]; then
        "$@" 3>&-
    else
        chroot --userspec="+$user_id:+$user_group" --groups="$user_groups" / "$@" 3>&- 9>&-
    fi
}

# Whether the group with the id $1 has no other member than the user with the id $2. A group from a directory service may have any.
is_private_group() {
    # A service can give its process groups that no file of accounts shows.
    case ,$user_groups, in *,"$1",*) is_trusted_id "$user_id" "$2" || return 1 ;; esac
    [ "$1" = 0 ] || awk -F : -v group="$1" -v trusted="$2" -v own="$own_id" '
        FILENAME == "/etc/passwd" { if ($3 == 0 || $3 == trusted || $3 == own) names[$1]; else if ($4 == group) others = 1; next }
        $3 == group { is_local = 1; for (i = split($4, members, ","); i > 0; i--) if (!(members[i] in names)) others = 1 }
        END { exit others || !is_local }' /etc/passwd /etc/group
}

is_trusted_id() { [ "$1" = 0 ] || [ "$1" = "$2" ] || [ "$1" = "$own_id" ]; }

# Whether only root and the user with the id $2 can write to the file or the folder $1.
is_closed() {
    # shellcheck disable=SC2046 # These are three numbers.
    set -- "$1" "$2" $(stat -L -c '%u %g %a' "$1" 2>/dev/null)
    { [ $# = 5 ] && is_trusted_id "$3" "$2" && [ $((0$5 & 02)) = 0 ]; } || return 1
    # With an access list, the bits of the group stand for all users on that list.
    [ $((0$5 & 020)) = 0 ] || { ! has_access_list "$1" && is_private_group "$4" "$2"; }
}

has_access_list() { case $(LC_ALL=C ls -Lld "$1") in ??????????+*) ;; *) return 1 ;; esac; }

# Whether the entry $2 of the folder $1 is safe from all users but root and the one with the id $3, given that the folder is. In a
# sticky folder such as /tmp any user can add an entry, but only its owner can replace it.
is_safe_entry() {
    if [ -k "$1/" ] && ! is_trusted_id "$(stat -c %u "$1/$2" 2>/dev/null)" "$3"; then return 1; fi
    if [ -L "$1/$2" ] || [ ! -e "$1/$2" ]; then return 0; fi
    if [ -d "$1/$2" ] && [ -k "$1/$2" ]; then is_trusted_id "$(stat -c %u "$1/$2")" "$3"; else is_closed "$1/$2" "$3"; fi
}

# Follows the path $1. Sets $real_path to the result, and $open_part to its first part that another user than root and the one with the
# id $2 can change, if there is one. Fails at a link that such a user may have made.
trace_path() {
    real_path='' open_part='' parts_left=$1 link_count=0
    while [ -n "$parts_left" ]; do
        part_name=${parts_left%%/*}
        parts_left=${parts_left#"$part_name"}
        parts_left=${parts_left#/}
        case $part_name in
        '' | .) continue ;;
        ..) real_path=${real_path%/*} && continue ;;
        esac
        [ -n "$open_part" ] || is_safe_entry "$real_path" "$part_name" "$2" || open_part=$real_path/$part_name
        if [ -L "$real_path/$part_name" ]; then
            link_count=$((link_count + 1))
            [ $link_count -le 40 ] || open_part=$real_path/$part_name
            [ -z "$open_part" ] || return 1
            parts_left=$(readlink "$real_path/$part_name")/$parts_left
            case $parts_left in /*) real_path= ;; esac
        else
            real_path=$real_path/$part_name
        fi
    done
}

# Enters the folder $1, unless a link of another user is on the way. No later change of the path can move us out of it.
enter_folder() { trace_path "$1" 0 && cd -P "$real_path/" 2>/dev/null && [ "$(readlink /proc/self/cwd)" = "${real_path:-/}" ]; }

# Runs a command in the folder $1: as root if only root can write there, and otherwise as the server's user.
work_in() (
    folder=$1
    shift
    if [ "$user_id" = "$own_id" ]; then
        cd "$folder/" && "$@"
    elif enter_folder "$folder" && is_closed . 0; then
        "$@"
    else
        as_user sh -c 'cd "$0/" && exec "$@"' "$folder" "$@"
    fi
)

# Runs a command with the file $1 as its last argument, by the same rule.
with_file() (
    file=$1
    shift
    if [ "$user_id" = "$own_id" ] || ! trace_path "$file" 0; then
        as_user "$@" "$file"
    elif [ -z "$open_part" ] && [ ! -k "${real_path%/*}/" ]; then
        "$@" "$real_path"
    else
        work_in "${real_path%/*}" "$@" "./${real_path##*/}"
    fi
)

# Prints a part of the path $1, or a file in the two levels below it, that another user than root and the one with the id $2 can change.
find_open_part() (
    [ "${has_one_tenant:-false}" = false ] || exit 0
    trace_path "$1" "$2" || true
    if [ -n "$open_part" ]; then echo "$open_part" && exit; fi
    [ -d "$real_path" ] || exit 0
    # One file stands for all that have the same owner, group and mode.
    {
        find -L "$real_path" -maxdepth 2 ! -type l -printf '%U:%G:%m %p\n' 2>/dev/null | awk '!seen[$1]++' | while read -r _ path; do
            is_closed "$path" "$2" || echo "$path"
        done
        find "$real_path" -maxdepth 2 -type l \( -name '*.jar' -o -name '*.sh' \) | while read -r path; do find_open_part "$path" "$2"; done
    } | head -n 1
)

# Prints the user who controls what the path $1 leads to. If that user can't be determined, it prints a name that
# set_user turns into an unused id.
find_controlling_user() (
    trace_path "$1" 0 || true
    if [ "$own_id" != 0 ] || [ -z "$open_part" ]; then echo "$own_id" && exit; fi
    owner=$(stat -c %u "$open_part")
    [ "$owner" != 0 ] || owner=$(stat -c %u "$1")
    if [ "$owner" != 0 ]; then echo "$owner"; else echo unknown-user; fi
)

# Root runs or believes what is in these folders, so no other user may be able to replace them.
require_roots_folders() {
    [ "$own_id" = 0 ] && [ "$user_id" != 0 ] || return 0
    for folder; do
        trace_path "$folder" 0 || true
        [ -n "$open_part" ] || [ ! -k "$real_path/" ] || open_part=$real_path
        [ -z "$open_part" ] ||
            fail "another user than root can change $open_part, and so our files in $folder: name another place in zk2kraft.toml, or give that to root"
    done
}
