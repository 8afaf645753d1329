#!/bin/bash
# A ZooKeeper-mode cluster on machines that are containers with systemd and sshd: broker1 to brokerN in three racks, c1, c2 and c3 for
# the controllers, and zk1 for ZooKeeper, a producer and the operator. Run it as root. testbench/README.md has what it needs.
#
#   lab.sh up [plain | scram | kerberos] [BROKERS] [VERSION] | install PROGRAM | run COMMAND | count | down
set -euo pipefail
umask 022
cd "$(dirname "${BASH_SOURCE[0]}")/.."
target=$(realpath "${CARGO_TARGET_DIR:-target}")
lab=$target/lab
machines=(zk1 c1 c2 c3 broker{1..9})
# The machines' network is not connected to that of this one.
net=zk2kraft-lab
subnet=192.0.2
java="java -XX:+UseSerialGC -XX:TieredStopAtLevel=1"

# Runs a command on zk1.
run() {
    local terminal=-T
    [[ -t 0 && -t 1 ]] && terminal=-t
    ip netns exec $net-zk1 ssh $terminal -F "$lab/base/root/.ssh/config" -i "$lab/base/root/.ssh/id_ed25519" root@127.0.0.1 "$@"
}

# Builds the system that all machines share.
base() {
    local root=$lab/base number=0 machine version program
    [[ -e $root/complete ]] && return
    rm -rf "$root"
    debootstrap --variant=minbase --include=systemd-sysv,dbus,openssh-server,sudo,procps bookworm "$root"
    # The installation of Java needs /proc.
    unshare --mount --mount-proc="$root/proc" env DEBIAN_FRONTEND=noninteractive chroot "$root" apt-get install --yes \
        --no-install-recommends openjdk-17-jre-headless ansible-core openssl krb5-kdc krb5-admin-server
    chroot "$root" systemctl disable krb5-kdc krb5-admin-server
    echo LANG=C.UTF-8 >"$root/etc/default/locale"
    mkdir -p "$root"/{root/.ssh,etc/kafka}
    ssh-keygen -q -t ed25519 -N '' -f "$root/root/.ssh/id_ed25519"
    cp "$root/root/.ssh/id_ed25519.pub" "$root/root/.ssh/authorized_keys"
    printf '%s\n' 'StrictHostKeyChecking no' 'UserKnownHostsFile /dev/null' 'LogLevel ERROR' 'KexAlgorithms curve25519-sha256' \
        >"$root/root/.ssh/config"
    echo "127.0.0.1 localhost" >"$root/etc/hosts"
    for machine in "${machines[@]}"; do echo "$subnet.$((++number)) $machine"; done >>"$root/etc/hosts"
    printf 'log4j.%s\n' rootLogger=WARN,out appender.out=org.apache.log4j.ConsoleAppender appender.out.Target=System.err \
        appender.out.layout=org.apache.log4j.SimpleLayout >"$root/etc/kafka/log4j.properties"
    cp -r "$target"/zookeeper-3.8.4/lib "$root/opt/zookeeper"
    # Maven has Kafka's jars, but not its scripts.
    for version in 3.9.2 4.4.0; do
        local home=/opt/kafka_2.13-$version tools=org.apache.kafka.tools
        mkdir -p "$root$home/bin"
        cp -r "$target/kafka-$version/lib" "$root$home/libs"
        for program in server-start:kafka.Kafka storage:kafka.tools.StorageTool topics:$tools.TopicCommand \
            features:$tools.FeatureCommand configs:kafka.admin.ConfigCommand \
            verifiable-producer:$tools.VerifiableProducer console-consumer:$tools.consumer.ConsoleConsumer; do
            install /dev/stdin "$root$home/bin/kafka-${program%:*}.sh" <<END
#!/bin/sh
exec \${JAVA_HOME:+\$JAVA_HOME/bin/}$java -Xmx384m -Dcom.sun.management.jmxremote \$KAFKA_OPTS -cp '/etc/kafka:$home/libs/*' ${program#*:} "\$@"
END
        done
    done
    ln -s kafka_2.13-3.9.2 "$root/opt/kafka"
    printf '%s\n' '[libdefaults]' 'default_realm = LAB' 'rdns = false' '[realms]' 'LAB = {' 'kdc = zk1' '}' >"$root/etc/krb5.conf"
    # The company's authority and KDC: signs each request in a folder, and makes a keytab for its machine.
    install /dev/stdin "$root/usr/local/bin/issue" <<'END'
#!/bin/sh -e
for request in "$1"/*.csr; do
    name=${request%.csr} principal=kafka/$(basename "$name")
    openssl x509 -req -in "$request" -CA /root/ca.pem -CAkey /root/ca.key -copy_extensions copy -out "$name.crt"
    kadmin.local addprinc -randkey "$principal"
    kadmin.local ktadd -k "$name.keytab" "$principal"
done
END
    cat >"$root/etc/systemd/system/kafka.service" <<END
[Service]
User=kafka
StateDirectory=kafka
ExecStart=/opt/kafka/bin/kafka-server-start.sh /etc/kafka/server.properties
SuccessExitStatus=143
Restart=on-failure
END
    touch "$root/complete"
}

# Starts a machine: its name, and the end of its address.
boot() {
    local own=$lab/machines/$1
    mkdir -p "$own"/{upper,work,root}
    mount -t overlay overlay -o "lowerdir=$lab/base,upperdir=$own/upper,workdir=$own/work" "$own/root"
    echo "$1" >"$own/root/etc/hostname"
    ip netns add "$net-$1"
    ip -n $net link add name "$1" type veth peer name eth0 netns "$net-$1"
    ip -n $net link set dev "$1" master switch up
    ip -n "$net-$1" address add "$subnet.$2/24" dev eth0
    ip -n "$net-$1" link set eth0 up
    ip -n "$net-$1" link set lo up
    (
        # Each systemd needs a control group of its own, also where this machine has no systemd that would create one.
        for group in $(groups_of "$1"); do mkdir -p "$group" && echo $BASHPID >"$group/cgroup.procs"; done
        exec setsid systemd-nspawn --boot --register=no --keep-unit --link-journal=no --machine="$net-$1" \
            --directory="$own/root" --network-namespace-path="/run/netns/$net-$1"
    ) </dev/null >"$own/console" 2>&1 &
}

groups_of() { awk -v name="$net-$1" '$3 == "cgroup2" || $4 ~ /name=systemd/ { print $2 "/" name }' /proc/mounts; }

# Repeats a command until it succeeds, for five minutes at most.
eventually() {
    local end=$((SECONDS + 300))
    until "$@" >/dev/null 2>&1; do
        ((SECONDS < end)) || { "$@"; return; }
        sleep 2
    done
}

# Prints a broker's lines for its protection, by the kind of the cluster and its machine.
protection() {
    local protocol mechanism login
    case $1 in
    plain) echo "listeners=PLAINTEXT://$2:9092"; return ;;
    scram) protocol=SASL_PLAINTEXT mechanism=SCRAM-SHA-512 ;;
    kerberos) protocol=SASL_SSL mechanism=GSSAPI ;;
    esac
    login=$(login "$1" "$2")
    printf '%s\n' "listeners=CLIENTS://$2:9092,INTERNAL://$2:9091" "listener.security.protocol.map=CLIENTS:$protocol,INTERNAL:$protocol" \
        inter.broker.listener.name=INTERNAL sasl.{enabled.mechanisms,mechanism.inter.broker.protocol}=$mechanism \
        "listener.name."{clients,internal}".${mechanism,,}.sasl.jaas.config=$login" \
        authorizer.class.name=kafka.security.authorizer.AclAuthorizer super.users=User:kafka
    [[ $1 == scram ]] || printf '%s\n' sasl.kerberos.service.name=kafka ssl.{key,trust}store.type=PEM \
        "ssl.keystore.location=/etc/kafka/$2.pem" ssl.truststore.location=/etc/kafka/ca.pem
}

login() {
    case $1 in
    scram) echo 'org.apache.kafka.common.security.scram.ScramLoginModule required username="kafka" password="kafka-secret";' ;;
    kerberos) echo "com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true" \
        "keyTab=\"/etc/kafka/$2.keytab\" principal=\"kafka/$2@LAB\";" ;;
    esac
}

# Gives a machine its certificate and its keytab.
certify() {
    run bash -e >/dev/null 2>&1 <<END
mkdir $1 && cp ca.pem $1 && cd $1
openssl req -newkey rsa:2048 -nodes -subj /CN=$1 -addext subjectAltName=DNS:$1 -keyout $1.key -out $1.csr
issue . && cat $1.key $1.crt >$1.pem
tar -c --mode 644 ca.pem $1.pem $1.keytab | ssh $1 tar -x -C /etc/kafka
END
}

# Has the broker on machine $1 run version $2 of Kafka in place of 3.9.
downgrade() {
    local opt=$lab/machines/$1/root/opt
    mkdir -p "$opt/kafka_2.13-$2/bin"
    cp -r "$target/kafka-$2/lib" "$opt/kafka_2.13-$2/libs"
    sed "s/3\.9\.2/$2/" "$opt/kafka/bin/kafka-server-start.sh" | install /dev/stdin "$opt/kafka_2.13-$2/bin/kafka-server-start.sh"
    ln -sfn "kafka_2.13-$2" "$opt/kafka"
}

up() {
    local kind=${1:-plain} count=${2:-3} version=${3:-} number=0 machine id racks=(c a b)
    [[ $kind =~ ^(plain|scram|kerberos)$ && $count == [3-9] ]] || usage
    ls "$target"/{zookeeper-3.8.4,kafka-3.9.2,kafka-4.4.0}/complete >/dev/null ||
        { echo "run this first: cargo xtask fetch zookeeper kafka kafka4" >&2; exit 1; }
    [[ -z $version || -e $target/kafka-$version/complete ]] ||
        { echo "Kafka $version is downloaded by: cargo xtask interop online --from ${version%.*}" >&2; exit 1; }
    mkdir -p "$lab"
    base
    ip netns add $net
    ip -n $net link add switch up type bridge
    for machine in "${machines[@]:0:4+count}"; do boot "$machine" $((++number)); done
    for machine in "${machines[@]:0:4+count}"; do eventually run ssh "$machine" true </dev/null; done
    run "systemd-run --unit=zookeeper $java -Dzookeeper.admin.enableServer=false -cp '/opt/zookeeper/*' \
        org.apache.zookeeper.server.ZooKeeperServerMain 2181 /var/lib/zookeeper" </dev/null
    case $kind in
    plain) ;;
    scram)
        run /opt/kafka/bin/kafka-configs.sh --zookeeper zk1:2181 --alter --entity-type users --entity-name kafka \
            --add-config "'SCRAM-SHA-512=[password=kafka-secret]'" </dev/null
        printf '%s\n' security.protocol=SASL_PLAINTEXT sasl.mechanism=SCRAM-SHA-512 "sasl.jaas.config=$(login scram)"
        ;;
    kerberos)
        run "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=authority -keyout ca.key -out ca.pem &&
            kdb5_util create -s -P master-secret && systemctl start krb5-kdc" </dev/null >/dev/null 2>&1
        for machine in zk1 "${machines[@]:4:count}"; do certify "$machine"; done
        printf '%s\n' security.protocol=SASL_SSL sasl.kerberos.service.name=kafka "sasl.jaas.config=$(login kerberos zk1)" \
            ssl.truststore.type=PEM ssl.truststore.location=/etc/kafka/ca.pem
        ;;
    esac | sed -n /=/p >"$lab/machines/zk1/root/root/client.properties"
    for ((id = 1; id <= count; id++)); do
        {
            printf '%s\n' "broker.id=$id" "broker.rack=${racks[id % 3]}" zookeeper.connect=zk1:2181 log.dirs=/var/lib/kafka \
                num.partitions=4 default.replication.factor=3 min.insync.replicas=2 auto.create.topics.enable=false \
                log.cleaner.dedupe.buffer.size=2097152
            protection "$kind" "broker$id"
        } >"$lab/machines/broker$id/root/etc/kafka/server.properties"
        [[ -z $version ]] || downgrade "broker$id" "$version"
        run "ssh broker$id 'useradd --system kafka && systemctl start kafka'" </dev/null
    done
    local orders="--bootstrap-server broker1:9092,broker2:9092 --topic orders"
    eventually run "/opt/kafka/bin/kafka-topics.sh $orders --command-config client.properties --create --partitions 36" </dev/null
    run "systemd-run --unit=producer --property=StandardOutput=file:/root/produced \
        /opt/kafka/bin/kafka-verifiable-producer.sh $orders --producer.config /root/client.properties --acks -1 --throughput 20" </dev/null
}

# Gives the operator this build of zk2kraft.
install_program() { install "$1" "$lab/machines/zk1/root/usr/local/bin/zk2kraft"; }

# Stops the producer, and fails unless every message that was acknowledged can be read.
count() {
    run bash -e <<'END'
systemctl stop producer || true
sed -n '/producer_send_success/s/.*"value":"\([0-9]*\)".*/\1/p' produced | sort >acknowledged
/opt/kafka/bin/kafka-console-consumer.sh --bootstrap-server broker1:9092 --topic orders --from-beginning --timeout-ms 15000 \
    --consumer.config client.properties 2>consumer.log </dev/null | sort >consumed
lost=$(comm -23 acknowledged consumed | wc -l)
echo "$(wc -l <acknowledged) acknowledged, $lost lost, $(uniq -d consumed | wc -l) twice;" \
    "$(grep -c producer_send_error produced) refused, because this producer never retries"
[[ -s acknowledged && $lost == 0 ]]
END
}

down() {
    local machine group
    for machine in "${machines[@]}"; do
        if [[ -e /run/netns/$net-$machine ]]; then
            ip netns pids "$net-$machine" | xargs -r kill -KILL 2>/dev/null || true
            ip netns delete "$net-$machine"
        fi
        for group in $(groups_of "$machine"); do [[ ! -d $group ]] || eventually find "$group" -type d -delete; done
        ! mountpoint -q "$lab/machines/$machine/root" || eventually umount "$lab/machines/$machine/root"
    done
    [[ ! -e /run/netns/$net ]] || ip netns delete $net
    rm -rf --one-file-system "$lab/machines"
}

usage() {
    echo "usage: lab.sh up [plain | scram | kerberos] [BROKERS] [VERSION] | install PROGRAM | run COMMAND | count | down" >&2
    exit 2
}

case ${1-} in
up | run | count | down) "$@" ;;
install) install_program "${2:?name the program}" ;;
*) usage ;;
esac
