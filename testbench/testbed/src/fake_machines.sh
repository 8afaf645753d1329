# shellcheck shell=sh

# Makes the files of sound machines in the working directory. The arguments are the cluster's id, its ZooKeeper, the number of its
# brokers, and the address of its controller.
rm -rf release jdk logs-* new-files-*
mkdir -p release/bin release/libs jdk/bin
touch release/libs/kafka-clients-4.4.0.jar
echo 'Found log directory' > verdict
echo 'JAVA_VERSION="17"' > jdk/release
printf '%s\t%s\n' java.lang:type=Runtime:Uptime 60000 \
    kafka.network:type=RequestMetrics,name=RequestsPerSec,request=Fetch,version=12:Count 7 > metrics
cat > jdk/bin/java <<END
#!/bin/sh
case "\$*" in
    *--version) echo 4.4.0 ;;
    *JmxTool*) cat $PWD/metrics ;;
    *com.example.Missing*) echo java.lang.ClassNotFoundException; exit 1 ;;
    *'info --config'*) cat $PWD/verdict ;;
esac
END
chmod +x jdk/bin/java
cp jdk/bin/java release/bin/kafka-storage.sh
# shellcheck disable=SC2016 # That script expands them.
echo 'exec $JAVA_HOME/bin/java $KAFKA_HEAP_OPTS kafka.Kafka "$@"' | install /dev/stdin release/bin/kafka-server-start.sh
for id in $(seq "$3"); do
    mkdir "logs-$id"
    printf '%s\n' version=0 "broker.id=$id" "cluster.id=$1" > "logs-$id/meta.properties"
    printf '%s\n' "broker.id=$id" listeners=PLAINTEXT://:9092 "log.dirs=$PWD/logs-$id" > "broker-$id.properties"
done
echo 'reach() { shift; "$@"; }' > reach.sh
cat > zk2kraft.toml <<END
cluster = "$1"
zookeeper = "$2"
reach = ". ./reach.sh; reach {host}"
accept = ["CLIENTS_RELAYED:*"]

[controllers]
hosts = ["127.0.0.1"]
first_id = 3000
first_port = 9090
listener = "CONTROLLER"
protocol = "PLAINTEXT"
directory = "$PWD/etc"
data_directory = "$PWD/controllers-by-id"
program = "$PWD/zk2kraft"
user = "kafka"
addresses.CONTROLLER.advertise = ["$4"]

[brokers]
config = "$PWD/broker-{id}.properties"
directory = "$PWD/new-files-{id}"
release = "$PWD/release"
agent = "$PWD/agent"
# These brokers have no Java.
forbid_agent = true
inter_broker_listener = "PLAINTEXT"
listeners = { PLAINTEXT = "PLAINTEXT" }

[brokers.hosts]
$(seq -f '%g = "127.0.0.1"' "$3")

[commands]
stop_broker = "echo {id} >> $PWD/stopped; exit 7"
start_broker = ": {agent} {config}; true"
start_old_broker = "false"
start_controller = "false"
stop_controller = "false"
start_kafka_controller = "false"

[settings]
"zk2kraft.target.release" = "4"
END
