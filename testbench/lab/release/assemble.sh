#!/bin/bash
# Writes bin and config of a stand-in for version $1 of Kafka into the folder $2. Maven has Kafka's jars, but not its scripts.
set -euo pipefail
here=$(dirname "$0") major=${1%%.*} bin=$2/bin config=$2/config
mkdir -p "$bin" "$config"
install "$here"/kafka-*.sh "$bin"

# The classes are those of 3.9 and 4, because the lab uses no tools of other releases.
tools=org.apache.kafka.tools configs=kafka.admin producer=kafka.tools
((major < 4)) || configs=$tools producer=$tools
for program in storage:kafka.tools.StorageTool topics:$tools.TopicCommand features:$tools.FeatureCommand configs:$configs.ConfigCommand \
    reassign-partitions:$tools.reassign.ReassignPartitionsCommand leader-election:$tools.LeaderElectionCommand \
    verifiable-producer:$tools.VerifiableProducer console-consumer:$tools.consumer.ConsoleConsumer \
    console-producer:$producer.ConsoleProducer metadata-quorum:$tools.MetadataQuorumCommand; do
    install /dev/stdin "$bin/kafka-${program%:*}.sh" <<END
#!/bin/sh
exec "\$(dirname "\$0")/kafka-run-class.sh" ${program#*:} "\$@"
END
done

# Kafka's log files besides server.log, and the logger of each.
logs=(controller:kafka.controller state-change:state.change.logger log-cleaner:kafka.log.LogCleaner
    kafka-request:kafka.request.logger kafka-authorizer:kafka.authorizer.logger)
pattern='[%d] %p %m (%c)%n'

# Prints an appender of Log4j 1: its name, its class, and its settings.
appender() {
    printf "log4j.appender.$1%s\n" "=org.apache.log4j.$2" .layout{=org.apache.log4j.PatternLayout,".ConversionPattern=$pattern"} "${@:3}"
}

if ((major < 4)); then
    cp "$here/server.properties" "$config"
    sed 's/kafka-server/zookeeper-server/; s/kafkaServer/zookeeper/; s/1G/512M/g; s/kafka[.]Kafka/org.apache.zookeeper.server.quorum.QuorumPeerMain/' \
        "$here/kafka-server-start.sh" | install /dev/stdin "$bin/zookeeper-server-start.sh"
    { echo log4j.rootLogger=WARN,console; appender console ConsoleAppender .Target=System.err; } >"$config/tools-log4j.properties"
    {
        echo log4j.rootLogger=INFO,console,server
        appender console ConsoleAppender
        for file in server "${logs[@]%:*}"; do
            appender "$file" DailyRollingFileAppender ".File=\${kafka.logs.dir}/$file.log" ".DatePattern='.'yyyy-MM-dd-HH"
        done
        for log in "${logs[@]}"; do printf 'log4j.%s\n' "logger.${log#*:}=INFO,${log%:*}" "additivity.${log#*:}=false"; done
    } >"$config/log4j.properties"
    exit
fi

{
    sed '/^zookeeper/d; s/^broker.id=.*/node.id=1/' "$here/server.properties"
    printf '%s\n' process.roles=broker,controller controller.{quorum.bootstrap.servers=localhost:9093,listener.names=CONTROLLER} \
        listeners=PLAINTEXT://:9092,CONTROLLER://:9093
} >"$config/server.properties"
logs[0]=controller:org.apache.kafka.controller logs[2]=log-cleaner:org.apache.kafka.storage.internals.log.LogCleaner
layout="PatternLayout: {pattern: '$pattern'}"
cat >"$config/tools-log4j2.yaml" <<END
Configuration:
  Appenders:
    Console: {name: console, target: SYSTEM_ERR, $layout}
  Loggers:
    Root: {level: WARN, AppenderRef: {ref: console}}
END
cat >"$config/log4j2.yaml" <<END
Configuration:
  Appenders:
    Console: {name: console, $layout}
    RollingFile:
$(for file in server "${logs[@]%:*}"; do
    path="\${sys:kafka.logs.dir}/$file.log"
    echo "      - {name: $file, fileName: '$path', filePattern: '$path.%d{yyyy-MM-dd-HH}', $layout, TimeBasedTriggeringPolicy: {interval: 1}}"
done)
  Loggers:
    Root: {level: INFO, AppenderRef: [{ref: console}, {ref: server}]}
    Logger:
$(for log in "${logs[@]}"; do echo "      - {name: ${log#*:}, level: INFO, additivity: false, AppenderRef: {ref: ${log%:*}}}"; done)
END
