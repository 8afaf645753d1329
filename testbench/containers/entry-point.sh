#!/bin/bash
# Makes a broker's file as the makers' images do: from defaults of its own, a mounted file, and variables, in this order.
set -eu
file=${GENERATED_FILE:-$RELEASE/config/generated.properties}
{
    # The folder depends on the name of the container, so only the running broker knows it.
    echo "log.dirs=/var/lib/kafka/data/logs-$HOSTNAME"
    printf '%s=1\n' offsets.topic.replication.factor transaction.state.log.{replication.factor,min.isr}
    [[ ! -f /mounted/server.properties ]] || cat /mounted/server.properties
    for name in "${!KAFKA_@}"; do
        [[ $name != *_OPTS && $name != KAFKA_*PORT* && $name != KAFKA_SERVICE_* ]] || continue
        key=${name#KAFKA_}
        key=${key,,}
        key=${key//___/-}
        echo "${key//_/.}=${!name}"
    done
} >"$file"
[[ ! ${CLUSTER_ID-} ]] || kafka-storage.sh format --ignore-formatted --cluster-id "$CLUSTER_ID" --config "$file"
exec kafka-server-start.sh "$file"
