# The variables come from the Rust code, and from the other parts of the same script.
# shellcheck shell=sh disable=SC2034,SC2154

# Finds the refusals in the log of a broker's process, $pid, which belongs to $user. It changes nothing, and reads no message.

# Reads a log, oldest line first. Prints a count, a tab and a fragment of a line for each kind of refusal and each client, and `start`
# if that covers the whole life of the process. Every start of a broker logs that it handles signals, and earlier lines don't count.
summarize_log() {
    # A file that was truncated under its writer begins with one huge line of zeros, which grep would hold in memory.
    LC_ALL=C tr -d '\000' | LC_ALL=C cut -b -8000 | LC_ALL=C grep -aF -e 'Registered signal handlers for' -e 'authentication with ' -e ' is Denied ' -e 'Closing socket for ' \
        -e 'unsupported version' -e 'apiVersion: ' -e 'which is not enabled' -e 'zk2kraft: a gap' | LC_ALL=C awk '
        function cut(pattern) { return match($0, pattern) ? substr($0, RSTART, RLENGTH) : "" }
        function note(class, key, fragment) {
            if (!(key in counts)) {
                if (++distinct[class] > 1000) return
                examples[key] = substr(fragment, 1, 1000)
            }
            counts[key]++
        }
        /Registered signal handlers for/ { split("", counts); split("", distinct); has_start = 1 }
        /^zk2kraft: a gap/ { has_start = 0 }
        (found = cut("Failed (re-)?authentication with [^ ]+")) != "" {
            if (/SSL handshake|SASL handshake|Unsupported SASL mechanism/) found = found " in the handshake"
            note("login", found, found)
        }
        (found = cut("Principal = .* is Denied .* for request = [A-Za-z]+")) != "" {
            key = found
            sub(/:(LITERAL|PREFIXED):.* for request/, "", key)
            note("denial", key, found)
        }
        (found = cut("Closing socket for [^ ]+")) != "" { socket = found; sub(/:[0-9]+(-[0-9]+)+$/, "", socket) }
        socket != "" && (found = cut("[(][A-Za-z]+[)] and unsupported version [0-9]+|apiKey: [A-Z_]+, apiVersion: [0-9]+|api key [A-Z_]+ with version [0-9]+")) != "" {
            note("version", socket " " found, socket " " found)
            socket = ""
        }
        END {
            if (has_start) print "start"
            for (key in counts) print counts[key] "\t" examples[key]
        }'
}

# Prints the files that the process has open for writing only, which excludes segments. The large logs without refusals are left out.
list_log_files() {
    # shellcheck disable=SC2012 # BusyBox's find does not show where a link leads.
    LC_ALL=C ls -l "/proc/$pid/fd" 2>/dev/null | sed -n 's|^l-w.* [0-9]* -> \(/.*\)$|\1|p' |
        grep -Ev '^/dev/| [(]deleted[)]$|[.]tmp$|/(state-change|controller|log-cleaner|kafka-request)[.]log$|[-/_.]gc[-_.][^/]*$' | sort -u | head -n 8
}

# Prints the newest 256 MiB of the file $1 and of its rotated copies from the last $2 minutes, oldest first, within 20 s.
print_log() {
    name=${1##*/}
    limit=
    ! command -v timeout >/dev/null || limit="timeout 20"
    # shellcheck disable=SC2016,SC2086 # The inner shell expands them, and $limit is two words, or none.
    {
        as_user stat -c '%s %n' "$1"
        as_user find "${1%/*}/" -maxdepth 1 -type f -mmin "-$2" ! -name "$name" \( -name "${name}[-.]*" -o -name "${name%.*}[-._][0-9]*" \) \
            -exec stat -c '%Y %s %n' {} + | sort -rn | cut -d ' ' -f 2-
    } 2>/dev/null | awk -v left=268435456 '
        left <= 0 { exit }
        { path = substr($0, length($1) + 2); size = path ~ /[.]gz$/ ? 20 * $1 : $1 }
        size <= left || path !~ /[.]gz$/ { files[++count] = (size <= left ? "all" : left) " " path }
        { left -= size }
        END { while (count) print files[count--] }' |
        as_user $limit sh -ec 'while read -r bytes path; do
            case $bytes:$path in all:*.gz) gzip -dc "$path" ;; all:*) cat "$path" ;; *) tail -c "$bytes" "$path" ;; esac
        done' 2>/dev/null || printf '\nzk2kraft: a gap\n'
}

# Reports what tells this process from any other, and a summary of each of its logs as `log-NUMBER`.
read_refusals() {
    require_process
    ticks=$(read_start_time "$pid")
    echo "$pid $ticks" | emit process
    minutes=$(awk -v ticks="$ticks" '{ age = int(($1 - ticks / 100) / 60) + 2; print (age < 2 || age > 10080 ? 10080 : age) }' /proc/uptime)
    number=0 has_start=
    while read -r path; do
        { [ -n "$path" ] && as_user test -f "$path" -a -r "$path" </dev/null; } || continue
        summary=$(print_log "$path" "$minutes" </dev/null | summarize_log)
        case $summary in start*) has_start=yes ;; esac
        echo "$summary" | emit "log-$number"
        number=$((number + 1))
    done <<END
$(list_log_files)
END
    if [ -z "$has_start" ] && [ -n "${service:-}" ] && [ -S "/proc/$pid/fd/1" ]; then
        { timeout 20 journalctl --unit "$service" --boot --lines 200000 --output cat 2>/dev/null || printf '\nzk2kraft: a gap\n'; } |
            summarize_log | emit "log-$number"
    fi
}
