# shellcheck shell=bash disable=SC2154
# Prints server.properties with each @{...} filled in. A value that is missing stops the start.
fill_settings() {
    local line filled name path value place='@\{([^}]*)\}(.*)'
    while IFS= read -r line || [[ $line ]]; do
        filled=
        while [[ $line != \#* && $line =~ $place ]]; do
            filled+=${line%%"${BASH_REMATCH[0]}"} name=${BASH_REMATCH[1]} line=${BASH_REMATCH[2]}
            if [[ -z $name ]]; then
                value=@
            elif [[ $name == *:* ]]; then
                path=${name%%:*}
                [[ $path == /* ]] || path=$folder/$path
                name=${name#*:}
                value=$(print_setting "${name/#POD./$BROKER_POD.}" <"$path") || { echo "$path has no $name" >&2; return 1; }
            else
                [[ -v $name ]] || { echo "$BROKER_POD has no variable $name: set it in start.sh" >&2; return 1; }
                value=${!name//\\/\\\\}
                value=${value//$'\n'/\\n}
            fi
            filled+=$value
        done
        printf '%s\n' "$filled$line"
    done <"$folder/server.properties"
}

# Prints the last value of the setting $1 in its input.
print_setting() {
    awk -v key="$1" '
        { sub(/\r$/, ""); sub(/^[ \t]+/, ""); line = begun $0; begun = "" }
        line ~ /^[#!]/ { next }
        match(line, /\\+$/) && RLENGTH % 2 { begun = substr(line, 1, length(line) - 1); next }
        index(line, key) == 1 && match(substr(line, length(key) + 1), /^[ \t]*[=:][ \t]*/) {
            value = substr(line, length(key) + RLENGTH + 1); found = 1
        }
        END { print value; exit !found }'
}
