#!/bin/bash
# Stands in for Kafka's script of this name. It reads the same variables, and gives Java its options in the same order.
#
#   kafka-run-class.sh [-daemon] [-name NAME] [-loggc] CLASS [ARGUMENT..]
release=$(dirname "$0")/..
java=${JAVA_HOME:+$JAVA_HOME/bin/}java
name='' is_daemon=false logs_collections=false
while [[ $1 =~ ^-(daemon|name|loggc)$ ]]; do
    [[ $1 != -daemon ]] || is_daemon=true
    [[ $1 != -loggc ]] || logs_collections=true
    [[ $1 != -name ]] || { shift; name=$1; }
    shift
done
(($#)) || { echo "name the class to run" >&2; exit 1; }

# Kafka changes these variables in place, so Java's environment shows the new value of each one that was exported.
for jar in "$release"/libs/*; do CLASSPATH+=${CLASSPATH:+:}$jar; done
jmx=-Dcom.sun.management.jmxremote
: "${LOG_DIR:=$release/logs}" "${KAFKA_HEAP_OPTS:=-Xmx256M}" "${KAFKA_JMX_OPTS:=$jmx=true $jmx.authenticate=false $jmx.ssl=false}"
if [[ $JMX_PORT ]]; then
    KAFKA_JMX_OPTS+=" $jmx.port=$JMX_PORT"
    [[ $KAFKA_JMX_OPTS == *"$jmx.rmi.port="* ]] || KAFKA_JMX_OPTS+=" $jmx.rmi.port=$JMX_PORT"
fi
# Kafka chooses G1 and both compilers, which take too much CPU time when a dozen servers share two cores.
: "${KAFKA_JVM_PERFORMANCE_OPTS:=-server -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Djava.awt.headless=true}"

if [[ $KAFKA_LOG4J_OPTS ]]; then
    mkdir -p "$LOG_DIR"
    if [[ -e $release/config/log4j2.yaml && $KAFKA_LOG4J_OPTS =~ log4j\.[^\ ]+\.(properties|xml)$ ]]; then
        export LOG4J_COMPATIBILITY=true
        echo "DEPRECATED: the logging file is for Log4j 1" >&2
    fi
elif [[ -e $release/config/tools-log4j2.yaml ]]; then
    KAFKA_LOG4J_OPTS=-Dlog4j2.configurationFile=$release/config/tools-log4j2.yaml
else
    KAFKA_LOG4J_OPTS=-Dlog4j.configuration=file:$release/config/tools-log4j.properties
fi
logging="-Dkafka.logs.dir=$LOG_DIR $KAFKA_LOG4J_OPTS"
# Old releases leave the folder in the variable.
[[ $CLASSPATH != */libs/kafka_2.13-2.* ]] || KAFKA_LOG4J_OPTS=$logging

if $logs_collections && [[ ! $KAFKA_GC_LOG_OPTS ]]; then
    file=$LOG_DIR/$name-gc.log
    if [[ $("$java" -version 2>&1) =~ version\ \"([0-9]+) ]] && ((BASH_REMATCH[1] > 8)); then
        KAFKA_GC_LOG_OPTS="-Xlog:gc*:file=$file:time,tags:filecount=10,filesize=100M"
    else
        printf -v KAFKA_GC_LOG_OPTS '%s ' "-Xloggc:$file" -verbose:gc -XX:+PrintGC{Details,DateStamps,TimeStamps} \
            -XX:{+UseGCLogFileRotation,NumberOfGCLogFiles=10,GCLogFileSize=100M}
    fi
fi

# Only in the lab: loading classes is much of a start, so the first process archives them for all machines. Old Javas can't do that,
# nor can one with an agent. A run with --version loads too few classes, and an archive with added jars would fit no other process.
classes=
if [[ $(realpath "$(command -v "$java")" 2>/dev/null) == /usr/lib/jvm/java-17* && $CLASSPATH == "$release"/libs/* ]]; then
    archive=/var/cache/classes/$(basename "$(realpath "$release")")-$1
    # Tools often run with a umask that hides their archive from other users.
    [[ $1 == kafka.Kafka || $name ]] || archive+=-$EUID
    if [[ -s $archive && -r $archive ]]; then
        classes=-XX:SharedArchiveFile=$archive
    elif [[ ! "$KAFKA_OPTS $KAFKA_JMX_OPTS $*" =~ -javaagent|--version ]] && mkdir "$archive.lock" 2>/dev/null; then
        classes=-XX:ArchiveClassesAtExit=$archive
    fi
    # Java's warnings about the archive would mix with a tool's output.
    [[ $1 == kafka.Kafka || $name ]] || classes+=" -Xlog:disable"
fi

# shellcheck disable=SC2206 # Kafka splits these at spaces too, and ignores quotes in them.
words=("$java" $KAFKA_HEAP_OPTS $KAFKA_JVM_PERFORMANCE_OPTS $classes $KAFKA_GC_LOG_OPTS $KAFKA_JMX_OPTS
    $logging -cp "$CLASSPATH" $KAFKA_OPTS "$@")
$is_daemon || exec "${words[@]}"
nohup "${words[@]}" </dev/null &>"$LOG_DIR/$name.out" &
