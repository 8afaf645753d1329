#!/bin/sh
# Stands between Kafka's start script and Java during a smoke test. It notes the command line, and keeps the test away from the
# ports, the logs and the memory of the server that still runs.
case " $* " in *" kafka.Kafka "*) ;; *) exec "$ZK2KRAFT_JAVA" "$@" ;; esac
printf '%s\0' "$ZK2KRAFT_JAVA" "$@" >"$ZK2KRAFT_RESULT"

log=zk2kraft-trial-$$.log folders=
for word; do
    shift
    case $word in
    -Xms* | -XX:+AlwaysPreTouch | -XX:+UseLargePages | -XX:ArchiveClassesAtExit=* | -XX:StartFlightRecording*) continue ;;
    -Dlog4j.configuration=* | -Dlog4j*.configurationFile=*) continue ;;
    -Xloggc:* | -Xlog:*:*)
        # Another file in the same folder shows whether Java may write there.
        file=$(printf %s "$word" | sed 's/^-Xloggc://; s/^-Xlog:[^:]*://; s/^file=//; s/:.*//')
        case $file in '' | stdout | stderr | /dev/*) ;; *)
            word=${word%%"$file"*}$(dirname "$file")/$log${word#*"$file"}
            folders="$folders $(dirname "$file")"
            ;;
        esac
        ;;
    -javaagent:*=* | -agent*=* | -D*port=*)
        for port in $ZK2KRAFT_PORTS; do word=$(printf %s "$word" | sed "s/\([=:]\)$port\([:,]\|\$\)/\10\2/g"); done
        ;;
    esac
    set -- "$@" "$word"
done
"$ZK2KRAFT_JAVA" "$@"
status=$?
for folder in $folders; do rm -f "$folder/$log"*; done
exit $status
