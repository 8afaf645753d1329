#!/bin/bash
# A ZooKeeper-mode cluster on machines that are containers with systemd and sshd: broker1 to brokerN in three racks, and zk1 for a producer
# and the operator. Run it as root. testbench/README.md has what it needs, and explains the words of `up`.
#
#   lab.sh up [plain | scram | open-scram | tls-scram | kerberos] [apart | one-zookeeper] [BROKERS] [VERSION] [SHAPE[+SHAPE]..]
#   lab.sh install PROGRAM | run COMMAND | count | down
#
# The verbs at the end of this file are for `cargo xtask interop`. Exit code 69 means that such machines can't be had here.
set -euo pipefail
umask 022
typed_in=$PWD
[[ ! ${LAB_RELEASES-} ]] || LAB_RELEASES=$(realpath "$LAB_RELEASES")
cd "$(dirname "${BASH_SOURCE[0]}")/.."
target=$(realpath "${CARGO_TARGET_DIR:-target}")
lab=$target/lab
machines=(zk1 c1 c2 c3 broker{1..9})
# The machines' network is not connected to that of this one.
net=zk2kraft-lab
subnet=192.0.2
java="java -XX:+UseSerialGC -XX:TieredStopAtLevel=1"
ssh_from_zk1=(ip netns exec "$net-zk1" ssh -F "$lab/base/root/.ssh/config" -i "$lab/base/root/.ssh/id_ed25519")

# Runs a command on zk1.
run() {
    local terminal=-T
    [[ -t 0 && -t 1 ]] && terminal=-t
    "${ssh_from_zk1[@]}" $terminal root@127.0.0.1 "$@"
}

# Runs the script $2 on the machine $1 as at its console, so that a fault of its ssh does not matter.
enter() {
    local init
    init=$(pgrep --parent "$(<"$lab/machines/$1/pid")" --exact systemd) || { echo "$1 is off" >&2; return 1; }
    nsenter --all --target "$init" env -i -C /root HOME=/root LANG=C.UTF-8 PATH=/usr/local/bin:/usr/sbin:/usr/bin bash --norc -ec "$2"
}

# Offers each listener of Kafka's protocol as the Unix socket HOST-PORT in the folder $1, until the lab is taken down.
forward() {
    local address sockets=()
    for address in {broker{1..9},c{1..3}}:{,1}909{2..4}; do sockets+=(-L "$1/${address/:/-}:$address"); done
    "${ssh_from_zk1[@]}" -fN -o ExitOnForwardFailure=yes -E "$1/ssh.log" "${sockets[@]}" root@127.0.0.1 &>/dev/null
}

give_up() { echo "$*" >&2; exit 69; }

# The installation of Java needs /proc.
add_packages() {
    unshare --mount --mount-proc="$lab/base/proc" env DEBIAN_FRONTEND=noninteractive chroot "$lab/base" apt-get install --yes \
        --no-install-recommends --option Dpkg::Options::=--force-unsafe-io "$@"
}

# Downloads the system that all machines share. `.ci/run --all` calls this early, so another call may still be at work.
bootstrap() (
    ((EUID == 0)) || give_up "the machines need root"
    for program in debootstrap systemd-nspawn ip ssh pgrep; do
        command -v $program >/dev/null || give_up "$program is not installed"
    done
    unshare --mount --net --pid --fork true 2>/dev/null || give_up "namespaces can't be created"
    mkdir -p "$lab"
    exec 9>"$lab/lock"
    flock 9
    [[ ! -e $lab/base/complete ]] || return 0
    rm -rf --one-file-system "$lab/base"
    {
        unshare --mount debootstrap --variant=minbase --include=systemd-sysv,dbus,openssh-server,sudo,procps bookworm "$lab/base" &&
            add_packages openjdk-17-jre-headless ansible-core
    } &>"$lab/bootstrap.log" || give_up "Debian can't be installed: see lab/bootstrap.log in the target folder"
    touch "$lab/base/complete"
)

# Finds out whether a machine boots here.
probe() {
    bootstrap
    create_network
    trap down EXIT
    # In a shell of its own, because a condition turns `set -e` off.
    if ! testbench/lab.sh boot zk1 || ! patience=60 eventually enter zk1 'systemctl is-active --quiet basic.target'; then
        give_up "a container with systemd does not boot: $(tail -n 1 "$lab/machines/zk1/console")"
    fi
}

create_network() {
    [[ ! -e /run/netns/$net ]] || { echo "a lab is up already: end it with testbench/lab.sh down" >&2; exit 1; }
    ip netns add $net || give_up "network namespaces can't be named"
    ip -n $net link add switch up type bridge || { down; give_up "bridges can't be created"; }
}

# Downloads a jar into /srv/lab of all machines: its group, name, version, and classifier if it has one.
add_jar() {
    [[ -e $lab/base/srv/lab/$2-$3${4:+-$4}.jar ]] || MAVEN_OPTS=${MAVEN_OPTS:-${java#java }} mvn --batch-mode --quiet dependency:copy \
        "-Dartifact=$1:$2:$3:jar${4:+:$4}" "-DoutputDirectory=$lab/base/srv/lab" >&2
}

# Installs Java $1 for all machines. Debian 12 has only Java 17.
add_java() {
    local home=$lab/base/usr/lib/jvm/java-$1 download=$lab/java
    [[ ! -e $home ]] || return 0
    command -v micromamba >/dev/null || give_up "Java $1 comes from conda-forge, and micromamba is not installed"
    rm -rf "$download"
    micromamba create --yes --quiet --no-deps --always-copy --channel conda-forge --prefix "$download" "openjdk=$1" >&2
    if [[ -d $download/lib/jvm ]]; then mv "$download/lib/jvm" "$home"; else mv "$download" "$home"; fi
}

# Installs Prometheus for all machines, and puts the JMX exporter with its rules into /srv/lab.
add_monitoring() {
    if [[ ! -e $lab/base/usr/bin/prometheus ]]; then
        add_packages prometheus
        chroot "$lab/base" systemctl disable prometheus
    fi >&2
    add_jar io.prometheus.jmx jmx_prometheus_javaagent 0.12.0
    cp testbench/lab/exporter.yml zk2kraft/package/monitoring/kafka-alerts.yml "$lab/base/srv/lab"
}

# Downloads only what these files of shapes mention.
add_needs() {
    ! grep -qw java-8 "$@" || add_java 8
    ! grep -qw java-11 "$@" || add_java 11
    ! grep -qw EXPORTER "$@" || add_jar io.prometheus.jmx jmx_prometheus_javaagent 0.12.0
    ! grep -qw JOLOKIA "$@" || add_jar org.jolokia jolokia-jvm 1.6.2 agent
    ! grep -qw PROMETHEUS "$@" || add_monitoring
    if grep -qw supervisor "$@" && [[ ! -e $lab/base/usr/bin/supervisord ]]; then
        add_packages supervisor
        chroot "$lab/base" systemctl disable supervisor
    fi >&2
}

# Unpacks a version of Kafka for all machines, or into the folder $2: the real one if LAB_RELEASES is set, or else a stand-in with Maven's jars.
add_release() {
    local home=${2:-$lab/base/opt/kafka_2.13-$1} jars=("$target/kafka-$1"/lib/*.jar) log4j name
    rm -rf "$home"
    if [[ ${LAB_RELEASES-} ]]; then
        cp -rH --preserve=mode,timestamps "$LAB_RELEASES/kafka_2.13-$1" "$home"
        return
    fi
    testbench/lab/release/assemble.sh "$1" "$home"
    mkdir "$home/libs"
    # An archive of classes fits only while the jars keep their times.
    cp --preserve=timestamps "${jars[@]}" "$home/libs"
    if [[ $1 == 4.* ]]; then
        rm "$home"/libs/*reload4j*
        log4j=$(basename "$home"/libs/log4j-core-*.jar .jar)
        for name in log4j-slf4j-impl log4j-1.2-api; do
            add_jar org.apache.logging.log4j $name "${log4j##*-}"
            cp -p "$lab/base/srv/lab/$name-${log4j##*-}.jar" "$home/libs"
        done
    elif compgen -G "$home/libs/slf4j-log4j12-*" >/dev/null; then
        rm "$home"/libs/*reload4j*
    fi
}

# Writes the files that all machines share.
furnish() {
    local root=$lab/base number=0 machine
    rm -rf "$root"/{root/.ssh,opt/{zookeeper,kafka*},etc/kafka,etc/systemd/system/kafka.service} "$lab"/classes/*.lock
    echo LANG=C.UTF-8 >"$root/etc/default/locale"
    mkdir -p "$root"/{root/.ssh,etc/kafka}
    ssh-keygen -q -t ed25519 -N '' -f "$root/root/.ssh/id_ed25519"
    cp "$root/root/.ssh/id_ed25519.pub" "$root/root/.ssh/authorized_keys"
    printf '%s\n' 'StrictHostKeyChecking no' 'UserKnownHostsFile /dev/null' 'LogLevel ERROR' 'KexAlgorithms curve25519-sha256' \
        'Ciphers aes128-gcm@openssh.com' >"$root/root/.ssh/config"
    # A login for each of the many short calls would take more CPU time than the brokers do.
    printf '%s\n' 'ControlMaster auto' 'ControlPath /run/ssh-%r@%h' 'ControlPersist yes' >"$root/etc/ssh/ssh_config.d/lab.conf"
    printf '%s\n' 'MaxSessions 100' 'UsePAM no' 'SetEnv LANG=C.UTF-8' >"$root/etc/ssh/sshd_config.d/lab.conf"
    echo "127.0.0.1 localhost" >"$root/etc/hosts"
    for machine in "${machines[@]}"; do echo "$subnet.$((++number)) $machine"; done >>"$root/etc/hosts"
    install testbench/lab/broker.sh "$root/usr/local/bin/broker"
    install testbench/lab/set-up.sh "$root/usr/local/bin/set-up"
    cp -r "$target"/zookeeper-3.8.4/lib "$root/opt/zookeeper"
    add_release 3.9.2
    add_release 4.4.0
    ln -sfn kafka_2.13-3.9.2 "$root/opt/kafka"
    printf '%s\n' '[libdefaults]' 'default_realm = LAB' 'rdns = false' '[realms]' 'LAB = {' 'kdc = zk1' '}' >"$root/etc/krb5.conf"
    # The company's authority and KDC: signs each request in a folder, and makes a keytab for its machine if the KDC is in use.
    install /dev/stdin "$root/usr/local/bin/issue" <<'END'
#!/bin/sh -e
for request in "$1"/*.csr; do
    name=${request%.csr} principal=kafka/$(basename "$name")
    openssl x509 -req -in "$request" -CA /root/ca.pem -CAkey /root/ca.key -copy_extensions copy -out "$name.crt"
    [ -e /var/lib/krb5kdc/principal ] || continue
    kadmin.local addprinc -randkey "$principal"
    kadmin.local ktadd -k "$name.keytab" "$principal"
done
END
}

# Starts the machine $1, with the disk that it had before, if any.
boot() {
    local own=$lab/machines/$1 number
    number=$(printf '%s\n' "${machines[@]}" | grep -nx "$1" | cut -d : -f 1)
    install -d -m 1777 "$lab/classes"
    mkdir -p "$own"/{upper,work,root}
    mount -t overlay overlay -o "lowerdir=$lab/base,upperdir=$own/upper,workdir=$own/work" "$own/root"
    echo "$1" >"$own/root/etc/hostname"
    # Debian's installer writes a machine's own name like this.
    sed -i "s/^[0-9.]* $1\$/127.0.1.1 $1/" "$own/root/etc/hosts"
    # Only the operator uses Ansible, and `check` would take this for a sign that it manages the machine.
    rm -f "$own/root/usr/bin/ansible-pull"
    ip netns add "$net-$1"
    ip -n $net link add name "$1" type veth peer name eth0 address "02:00:00:00:00:$number" netns "$net-$1"
    ip -n $net link set dev "$1" master switch up
    ip -n "$net-$1" address add "$subnet.$number/24" dev eth0
    ip -n "$net-$1" link set eth0 up
    ip -n "$net-$1" link set lo up
    # Otherwise a connection to a machine that is off takes a minute to fail.
    ip -n "$net-$1" ntable change name arp_cache dev eth0 base_reachable 1000 delay_probe 500 retrans 200
    (
        # Each systemd needs a control group of its own, also where this machine has no systemd that would create one.
        for group in $(groups_of "$1"); do mkdir -p "$group" && echo $BASHPID >"$group/cgroup.procs"; done
        exec setsid systemd-nspawn --boot --register=no --keep-unit --link-journal=no --machine="$net-$1" \
            --directory="$own/root" --bind="$lab/classes:/var/cache/classes" --network-namespace-path="/run/netns/$net-$1"
    ) </dev/null >"$own/console" 2>&1 &
    echo $! >"$own/pid"
}

# Starts these machines, and waits until the operator can log in.
power_on() {
    local machine
    for machine; do boot "$machine"; done
    for machine; do eventually run ssh "$machine" true </dev/null; done
}

# Kills every process of these machines. Unlike a real power cut, this keeps writes that were not synced, and closes connections.
power_off() {
    local machine group
    for machine; do
        [[ ! -e /run/netns/$net-$machine ]] || ip netns pids "$net-$machine"
    done | xargs -r kill -KILL 2>/dev/null || true
    for machine; do
        for group in $(groups_of "$machine"); do [[ ! -d $group ]] || eventually find "$group" -type d -delete; done
        ip -n $net link delete dev "$machine" 2>/dev/null || true
        [[ ! -e /run/netns/$net-$machine ]] || ip netns delete "$net-$machine"
        ! mountpoint -q "$lab/machines/$machine/root" || eventually umount "$lab/machines/$machine/root"
    done
}

# Puts an empty machine of the same name in the place of $1.
replace() {
    power_off "$1"
    rm -rf --one-file-system "$lab/machines/$1"
    power_on "$1"
}

# Writes the journal and Kafka's logs of each running machine into the folder $1.
save_journals() {
    local machine
    for machine in "${machines[@]}"; do
        [[ ! -e /run/netns/$net-$machine ]] || enter "$machine" 'journalctl --no-pager
            tail -vn 3000 /var/log/kafka*/{server.log,*out} /opt/kafka_*/{kafka.log,logs/{server.log,*.out}} 2>/dev/null || true' >"$1/$machine.log"
    done
}

groups_of() { awk -v name="$net-$1" '$3 == "cgroup2" || $4 ~ /name=systemd/ { print $2 "/" name }' /proc/mounts; }

# Repeats a command until it succeeds, for $patience seconds or five minutes at most.
eventually() {
    local end=$((SECONDS + ${patience:-300}))
    until "$@" >/dev/null 2>&1; do
        ((SECONDS < end)) || { "$@"; return; }
        sleep 0.5
    done
}

# Prints a broker's lines for its protection, by the kind of the cluster and its machine.
protection() {
    local protocol mechanism login open=
    case $1 in
    plain) printf '%s\n' listeners=PLAINTEXT://:9092 "advertised.listeners=PLAINTEXT://$2:9092"; return ;;
    scram) protocol=SASL_PLAINTEXT mechanism=SCRAM-SHA-512 ;;
    # The test bench's client can't log in, so these kinds have an open listener for it, and no authorizer.
    open-scram) protocol=SASL_PLAINTEXT mechanism=SCRAM-SHA-512 open=OPEN ;;
    tls-scram) protocol=SASL_SSL mechanism=SCRAM-SHA-512 open=OPEN ;;
    kerberos) protocol=SASL_SSL mechanism=GSSAPI ;;
    esac
    login=$(login "$1" "$2")
    printf '%s\n' "listeners=CLIENTS://:9092,INTERNAL://:9091${open:+,$open://:9094}" \
        "advertised.listeners=CLIENTS://$2:9092,INTERNAL://$2:9091${open:+,$open://$2:9094}" \
        "listener.security.protocol.map=CLIENTS:$protocol,INTERNAL:$protocol${open:+,$open:PLAINTEXT}" \
        inter.broker.listener.name=INTERNAL sasl.{enabled.mechanisms,mechanism.inter.broker.protocol}=$mechanism \
        "listener.name."{clients,internal}".${mechanism,,}.sasl.jaas.config=$login"
    [[ $open ]] || printf '%s\n' authorizer.class.name=kafka.security.authorizer.AclAuthorizer super.users=User:kafka
    [[ $1 != kerberos ]] || echo sasl.kerberos.service.name=kafka
    [[ $protocol != SASL_SSL ]] || printf '%s\n' ssl.{key,trust}store.type=PEM "ssl.keystore.location=/etc/kafka/$2.pem" \
        ssl.truststore.location=/etc/kafka/ca.pem
}

login() {
    case $1 in
    *scram) echo 'org.apache.kafka.common.security.scram.ScramLoginModule required username="kafka" password="kafka-secret";' ;;
    kerberos) echo "com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true" \
        "keyTab=\"/etc/kafka/$2.keytab\" principal=\"kafka/$2@LAB\";" ;;
    esac
}

# Gives a machine its certificate, and its keytab if there is one.
certify() {
    run bash -e >/dev/null 2>&1 <<END
mkdir $1 && cp ca.pem $1 && cd $1
openssl req -newkey rsa:2048 -nodes -subj /CN=$1 -addext subjectAltName=DNS:$1 -keyout $1.key -out $1.csr
issue . && cat $1.key $1.crt >$1.pem
tar -c --mode 644 --ignore-failed-read ca.pem $1.pem $1.keytab | ssh $1 tar -x -C /etc/kafka
END
}

# Prints the files of shapes such as 03+secret. Each is a path, or the number or name of a file in testbench/lab/shapes.
find_shapes() {
    local name names="$*"
    for name in ${names//+/ }; do
        case $name in
        */* | *.sh) env -C "$typed_in" realpath -e "$name" ;;
        *) printf '%s\n' testbench/lab/shapes/*.sh | grep -E "/([0-9]+-)?${name}[.]sh$|/$name-" ;;
        esac || { echo "there is no shape $name" >&2; usage; }
    done
}

# Gives the machine of broker $1, with version $2 of Kafka, the shapes $3.
apply_shapes() {
    find_shapes "$3" | xargs -d '\n' awk 1 >"$lab/machines/broker$1/root/root/shape.sh"
    enter "broker$1" "ID=$1 OLD=$2 set-up /root/shape.sh"
}

# Starts a broker on its machine: its id, the kind of the cluster, its version, and its shapes.
start_broker() {
    local racks=(c a b) zookeeper
    zookeeper=$(<"$lab/machines/zookeeper")
    # As in Kafka's sample file.
    [[ $zookeeper != *broker$1:* ]] || zookeeper=localhost:2181
    {
        # Few threads and little memory, and old messages are deleted soon.
        printf '%s\n' "broker.id=$1" "broker.rack=${racks[$1 % 3]}" "zookeeper.connect=$zookeeper" log.dirs=/var/lib/kafka \
            num.partitions=4 default.replication.factor=3 min.insync.replicas=2 auto.create.topics.enable=false \
            log.cleaner.dedupe.buffer.size=2097152 num.{network,io}.threads=2 log.retention.check.interval.ms=2000
        protection "$2" "broker$1"
    } >"$lab/machines/broker$1/root/root/settings"
    apply_shapes "$1" "$3" "$4"
}

# Starts ZooKeeper for the layout $1 and version $2 of Kafka. It waits, because a broker gives up after 18 seconds without ZooKeeper.
start_zookeeper() {
    local id address=zk1:2181
    if [[ $1 == together ]]; then
        address=broker1:2181,broker2:2181,broker3:2181
        for id in 1 2 3; do apply_shapes $id "$2" zookeeper-beside; done
    else
        enter zk1 "systemd-run --quiet --unit=zookeeper $java -Dzookeeper.admin.enableServer=false -cp '/opt/zookeeper/*' \
            org.apache.zookeeper.server.ZooKeeperServerMain 2181 /var/lib/zookeeper"
    fi
    echo $address >"$lab/machines/zookeeper"
    eventually enter zk1 "exec 3<>/dev/tcp/${address%%:*}/2181; echo srvr >&3; timeout 2 grep Mode <&3"
}

# Creates the users and certificates of the kind $1 for the machines that follow, and prints the lines of a client's file.
protect() {
    local kind=$1 machine protocol=SASL_PLAINTEXT
    shift
    case $kind in
    plain) return ;;
    *scram)
        enter zk1 "/opt/kafka/bin/kafka-configs.sh --zookeeper $(<"$lab/machines/zookeeper") --alter --entity-type users \
            --entity-name kafka --add-config 'SCRAM-SHA-512=[password=kafka-secret]'" >/dev/null
        echo sasl.mechanism=SCRAM-SHA-512
        ;;
    kerberos)
        enter zk1 'kdb5_util create -s -P master-secret && systemctl start krb5-kdc' >/dev/null
        echo sasl.kerberos.service.name=kafka
        ;;
    esac
    if [[ $kind != scram && $kind != open-scram ]]; then
        protocol=SASL_SSL
        enter zk1 'openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=authority -keyout ca.key -out ca.pem' &>/dev/null
        for machine; do certify "$machine"; done
        printf '%s\n' ssl.truststore.type=PEM ssl.truststore.location=/etc/kafka/ca.pem
    fi
    printf '%s\n' security.protocol=$protocol "sasl.jaas.config=$(login "$kind" zk1)"
}

# Starts the machines, ZooKeeper and the brokers. It takes the words of `up`, in any order.
start_cluster() {
    local kind=plain layout=together count=3 version=3.9.2 usual=tutorial shapes=() controllers=() word found files id
    for word; do
        case $word in
        plain | scram | open-scram | tls-scram | kerberos) kind=$word ;;
        apart) layout=$word usual=tidy controllers=(c1 c2 c3) ;;
        one-zookeeper) layout=$word usual=tidy ;;
        [3-9]) count=$word ;;
        [23].[0-9].[0-9]) version=$word ;;
        *) shapes+=("$word") ;;
        esac
    done
    while ((${#shapes[@]} < count)); do shapes+=("$usual"); done
    count=${#shapes[@]}
    ((count <= 9)) || usage
    found=$(find_shapes "${shapes[@]}")
    mapfile -t files <<<"$found"
    ls "$target"/{zookeeper-3.8.4,kafka-3.9.2,kafka-4.4.0}/complete >/dev/null ||
        { echo "run this first: cargo xtask fetch zookeeper kafka kafka4" >&2; exit 1; }
    [[ -e $target/kafka-$version/complete ]] ||
        { echo "Kafka $version is downloaded by: cargo xtask interop online --from ${version%.*}" >&2; exit 1; }

    bootstrap
    add_needs "${files[@]}"
    if [[ $kind == kerberos && ! -e $lab/base/usr/sbin/kadmind ]]; then
        add_packages krb5-kdc krb5-admin-server --option Dpkg::Options::=--force-confold
        chroot "$lab/base" systemctl disable krb5-kdc krb5-admin-server
    fi
    create_network
    furnish
    [[ $version == 3.9.2 ]] || add_release "$version"
    power_on zk1 "${controllers[@]}" "${machines[@]:4:count}"
    start_zookeeper "$layout" "$version"
    protect "$kind" zk1 "${machines[@]:4:count}" >"$lab/machines/zk1/root/root/client.properties"
    for ((id = 1; id <= count; id++)); do start_broker $id "$kind" "$version" "${shapes[id - 1]}"; done
}

up() {
    bootstrap
    start_cluster "$@"
    local orders="--bootstrap-server broker1:9092,broker2:9092 --topic orders"
    eventually run "/opt/kafka/bin/kafka-topics.sh $orders --command-config client.properties --create --partitions 36" </dev/null
    run "systemd-run --unit=producer --property=StandardOutput=file:/root/produced \
        /opt/kafka/bin/kafka-verifiable-producer.sh $orders --producer.config /root/client.properties --acks -1 --throughput 20" </dev/null
}

# Gives the operator this build of zk2kraft, without its symbols, because it is copied and hashed many times.
install_program() { install --strip "$1" "$lab/machines/zk1/root/usr/local/bin/zk2kraft"; }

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
    power_off "${machines[@]}"
    [[ ! -e /run/netns/$net ]] || ip netns delete $net
    rm -rf --one-file-system "$lab/machines"
}

usage() {
    sed -n 's/^#   lab/usage: lab/p' testbench/lab.sh >&2
    exit 2
}

case ${1-} in
up | run | count | down) "$@" ;;
install) install_program "${2:?name the program}" ;;
unpack) add_release "$2" "$3" ;;
add-monitoring | bootstrap | probe | start-cluster | start-broker | forward | enter | boot | power-on | power-off | replace | save-journals)
    "${1//-/_}" "${@:2}"
    ;;
*) usage ;;
esac
