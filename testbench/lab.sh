#!/bin/bash
# A ZooKeeper-mode cluster on thirteen machines, which are containers with systemd and sshd: broker1 to broker9 in three
# racks, one, two and three for the controllers, and zk1 for ZooKeeper, a producer and the operator. Run it as root.
# docs/ansible.md has what it needs.
#
#   lab.sh up | run COMMAND | count | down
set -euo pipefail
umask 022
cd "$(dirname "${BASH_SOURCE[0]}")/.."
target=$(realpath "${CARGO_TARGET_DIR:-target}")
lab=$target/lab
machines=(zk1 one two three broker{1..9})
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
    debootstrap --variant=minbase --include=systemd-sysv,dbus,openssh-server,python3-apt,sudo bookworm "$root"
    # The installation of Java needs /proc.
    unshare --mount --mount-proc="$root/proc" chroot "$root" apt-get install --yes --no-install-recommends \
        openjdk-17-jre-headless ansible-core
    echo LANG=C.UTF-8 >"$root/etc/default/locale"
    chroot "$root" useradd --system kafka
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
            verifiable-producer:$tools.VerifiableProducer console-consumer:$tools.consumer.ConsoleConsumer; do
            install /dev/stdin "$root$home/bin/kafka-${program%:*}.sh" <<END
#!/bin/sh
exec $java -Xmx384m -cp '/etc/kafka:$home/libs/*' ${program#*:} "\$@"
END
        done
    done
    ln -s kafka_2.13-3.9.2 "$root/opt/kafka"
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

up() {
    local number=0 machine id racks=(c a b)
    ls "$target"/dist/*.deb "$target"/{zookeeper-3.8.4,kafka-3.9.2,kafka-4.4.0}/complete >/dev/null ||
        { echo "run these first: cargo xtask dist; cargo xtask fetch zookeeper kafka kafka4" >&2; exit 1; }
    mkdir -p "$lab"
    base
    ip netns add $net
    ip -n $net link add switch up type bridge
    for machine in "${machines[@]}"; do boot "$machine" $((++number)); done
    for machine in "${machines[@]}"; do eventually run ssh "$machine" true; done
    cp "$target"/dist/*.deb "$lab/machines/zk1/root/root"
    run "dpkg --install *.deb && systemd-run --unit=zookeeper $java -Dzookeeper.admin.enableServer=false -cp '/opt/zookeeper/*' \
        org.apache.zookeeper.server.ZooKeeperServerMain 2181 /var/lib/zookeeper"
    for id in {1..9}; do
        printf '%s\n' "broker.id=$id" "broker.rack=${racks[id % 3]}" "listeners=PLAINTEXT://broker$id:9092" \
            zookeeper.connect=zk1:2181/kafka log.dirs=/var/lib/kafka min.insync.replicas=2 auto.create.topics.enable=false \
            log.cleaner.dedupe.buffer.size=2097152 >"$lab/machines/broker$id/root/etc/kafka/server.properties"
        run ssh "broker$id" systemctl start kafka
    done
    for id in {1..9}; do eventually run "true </dev/tcp/broker$id/9092"; done
    local orders="--bootstrap-server broker1:9092,broker2:9092 --topic orders"
    run "/opt/kafka/bin/kafka-topics.sh $orders --create --partitions 36 --replication-factor 3"
    run "systemd-run --unit=producer --property=StandardOutput=file:/root/produced \
        /opt/kafka/bin/kafka-verifiable-producer.sh $orders --acks -1 --throughput 20"
}

# Stops the producer, and fails unless every message that was acknowledged can be read.
count() {
    run bash -e <<'END'
systemctl stop producer || true
sed -n '/producer_send_success/s/.*"value":"\([0-9]*\)".*/\1/p' produced | sort >acknowledged
/opt/kafka/bin/kafka-console-consumer.sh --bootstrap-server broker1:9092 --topic orders --from-beginning --timeout-ms 30000 \
    2>consumer.log </dev/null | sort >consumed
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

case ${1-} in
up | run | count | down) "$@" ;;
*) echo "usage: lab.sh up | run COMMAND | count | down" >&2; exit 2 ;;
esac
