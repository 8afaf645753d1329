# shellcheck shell=bash disable=SC2154
# Runs zk2kraft's controller while the file `enabled` is there, and Kafka's once the directory is handed over.
kafka_file=$files/controller-$id.properties
# The hand-over writes this jar if there is an authorizer. Java ignores it if it is missing.
export CLASSPATH=$files/zk2kraft-$id-retry.jar${CLASSPATH:+:$CLASSPATH}
trap 'kill $! 2>/dev/null; wait; exit' TERM
while true; do
    rm -f /tmp/controller.pid
    if [[ ! -d $data/raft && -d $data/before-hand-over/raft && ! -f $kafka_file ]]; then
        install -m 600 "$data/kafka.properties" "$kafka_file.new" && sync && mv "$kafka_file.new" "$kafka_file"
    fi
    [[ -d $data/raft || ! -f $kafka_file ]] || start_kafka
    # A stop waits for the file with the process id, so that is there before the second look.
    if [[ -e $files/enabled ]] && : >/tmp/controller.pid && [[ -e $files/enabled ]]; then
        "$program" controller run "$files/zk2kraft-$id.properties" &
        echo $! >/tmp/controller.pid
        if wait $!; then rm -f "$files/enabled" && continue; fi
        rm -f /tmp/controller.pid
    fi
    sleep 0.5 &
    wait $!
done
