# The variables come from the Rust code, and from the other parts of the same script.
# shellcheck shell=sh disable=SC2154

# For the copy of the record of the migration on a controller's machine. $record is its path.

read_record() {
    [ -e "$record" ] || return 0
    require_roots_folders "${record%/*}"
    emit_file record "$record"
}

# Writes the encoded content $2, if the file has the checksum $1, or is missing and $1 is empty.
save_record() {
    require_roots_folders "${record%/*}"
    create_folder "${record%/*}" "$own_id" 700
    exec 9<"${record%/*}"
    flock 9
    if [ -n "$1" ]; then has_checksum "$record" "$1" || return 0; else [ ! -e "$record" ] || return 0; fi
    put "$record" "$own_id" 600 "$2"
    emit record-saved </dev/null
}

remove_record() {
    remove "$record"
    rmdir "${record%/*}" 2>/dev/null || true
}
