#!/bin/bash
# Saves all that a release stores and answers during a real migration into testbench/frozen/VERSION, where the tests of every later release
# open it. Run it as root. It needs what lab.sh and containers.sh need.
#
#   freeze.sh PROGRAM VERSION [machines | containers]
set -euo pipefail
usage() { sed -n 's/^#   freeze/usage: freeze/p' "$0" >&2; exit 2; }
(($# >= 2)) || usage
program=$(realpath "$1")
bench=$(dirname "$(realpath "${BASH_SOURCE[0]}")")
frozen=$bench/frozen/$2
export ZK2KRAFT_OPERATOR=operator@lab

# Runs a line in the operator's folder of the lab.
operate() { "$bench/lab.sh" run "mkdir -p folder && cd folder && export ZK2KRAFT_OPERATOR=$ZK2KRAFT_OPERATOR && $1" </dev/null; }

# Saves the output of the command $2.. as the file $1.
save() {
    mkdir -p "$(dirname "$frozen/$1")"
    "${@:2}" >"$frozen/$1"
}

# Saves the object of `zk2kraft $2` under the name $1.
answer() { save "json/$1.json" operate "zk2kraft $2 --json"; }

# Saves what the line $2 packs with tar into the folder $1.
unpack() {
    mkdir -p "$frozen/$1"
    operate "$2" | tar -x --no-same-owner -C "$frozen/$1"
}

# Saves the answer to the request $2 of controller $leader under the name $1. The controller takes the end of its input for a disconnect.
ask() {
    local connect="/usr/local/libexec/zk2kraft controller connect --data-dir /var/lib/kafka-controller/$leader"
    save "socket/$1.request" echo "{\"v\":1,$2}"
    save "socket/$1.answer" operate "{ echo '{\"v\":1,$2}'; sleep 3; } | ssh $leading $connect"
}

find_leader() {
    leader=$(operate 'zk2kraft status --details --json' | grep -o '"leader":[0-9]*' | cut -d : -f 2)
    leading=broker$((leader % 10 + 1))
}

fill_cluster() {
    local at='--bootstrap-server broker1:9092 --command-config /root/client.properties' tools=/opt/kafka/bin
    operate "$tools/kafka-topics.sh $at --create --topic payments --partitions 2 --config cleanup.policy=compact --config retention.ms=86400000"
    operate "$tools/kafka-configs.sh $at --alter --user alice --add-config 'SCRAM-SHA-256=[password=only-for-tests]'"
    operate "$tools/kafka-configs.sh $at --alter --user alice --add-config producer_byte_rate=1048576"
    operate "$tools/kafka-run-class.sh kafka.admin.AclCommand $at --add --allow-principal User:alice --operation Read --topic payments"
}

# Gives each password that `init` has generated a value that no reader takes for a real one.
mark_passwords() {
    # shellcheck disable=SC2016 # The lab's shell expands it.
    operate 'number=0; for password in $(grep -oP "(?<==\")[\w+/=-]{20,}(?=\")" secrets/controllers.properties | sort -u); do
        sed -i "s|$password|only-for-tests-$((++number))|g" secrets/controllers.properties; done'
}

begin() {
    "$bench/lab.sh" up scram one-zookeeper
    "$bench/lab.sh" install "$program"
    fill_cluster
    answer init 'init --broker broker1 --controllers broker1,broker2,broker3 --kafka /opt/kafka_2.13-4.4.0 --yes'
    mark_passwords
    operate "sed -i '/^reach =/a accept = [\"TOO_FEW_REPLICAS:scratch\"]' zk2kraft.toml"
    answer check check
}

# A rollback ends by removing the directories, so the seal is copied while it runs.
go_back() {
    operate 'zk2kraft migrate --until takeover --yes'
    operate "ssh broker1 'systemd-run --unit=watch sh -c \"while sleep 0.2; do cp /var/lib/kafka-controller/3000/rollback.json /root; done\"'"
    answer rollback 'rollback --yes'
    save rolled-back/rollback.json operate "ssh broker1 'systemctl stop watch; cat rollback.json'"
    save rolled-back/record.json operate "ssh broker1 'zcat /var/lib/zk2kraft-record/*.json.gz'"
}

go_half_way() {
    answer migrate 'migrate --brokers 1 --yes'
    answer status status
    answer status-details 'status --details'
    answer verify 'tool verify'
    find_leader
    ask status '"ask":"status"'
    ask health '"ask":"health"'
    ask roll '"ask":"roll","direction":"forward","among":[],"at_once":1,"accepted":[]'
}

save_half_way() {
    answer backup 'tool backup --to /root/znodes.jsonl'
    save znodes.jsonl operate 'cat /root/znodes.jsonl'
    unpack folder 'tar -c --exclude=./scripts --exclude=*.html .'
    save folder/scripts/record.jsonl operate 'head -n 4 scripts/record.jsonl'
    unpack broker "ssh broker1 tar -c -C / etc/kafka-broker-1 etc/kafka/server.properties etc/systemd/system/kafka.service.d var/lib/kafka/meta.properties"
    local files="etc/kafka-controller etc/systemd/system/zk2kraft-$leader.service var/lib/kafka-controller"
    operate "ssh $leading systemctl stop zk2kraft-$leader"
    save json/controller-status.json operate "ssh $leading /usr/local/libexec/zk2kraft controller status --data-dir /var/lib/kafka-controller/$leader --json"
    unpack controller "ssh $leading tar -c -C / $files"
}

go_to_the_end() {
    operate 'zk2kraft migrate --until hand-over --yes'
    unpack handed-over "ssh $leading tar -c --exclude=*index -C /var/lib/kafka-controller/$leader ."
    answer migrate-finished 'migrate --yes'
    "$bench/lab.sh" count
}

machines() {
    begin
    go_back
    go_half_way
    save_half_way
    go_to_the_end
    "$bench/lab.sh" down
}

kubernetes() {
    local kubectl=(kubectl --namespace streaming)
    "${kubectl[@]}" apply --filename "$bench/containers/surroundings.yaml"
    "${kubectl[@]}" wait --for condition=Ready --timeout 3m pod/zookeeper
    helm --namespace streaming install kafka "$bench/containers/chart"
    "${kubectl[@]}" wait --for 'jsonpath={.status.readyReplicas}=3' --timeout 5m statefulset/kafka
    "${kubectl[@]}" exec client -- kafka-topics.sh --bootstrap-server kafka:9092 --create --topic orders --partitions 3 --replication-factor 3
    ../zk2kraft init --statefulset streaming/kafka --image lab/kafka:4.4.0
    ../zk2kraft migrate --brokers 2 --yes
    save kubernetes/objects.json "${kubectl[@]}" get statefulsets,services,configmaps,secrets,poddisruptionbudgets \
        --field-selector metadata.name!=kube-root-ca.crt,metadata.name!=sh.helm.release.v1.kafka.v1 --output json
    tar -c --exclude=./scripts --exclude='*.html' --transform 's,^[.],folder,' . | tar -x -C "$frozen/kubernetes"
    "${kubectl[@]}" delete statefulsets,pods --all --wait=false
}

compose() {
    sed "/^services:/r /dev/stdin" "$bench/containers/compose/one.yaml" < <(tail -n +2 "$bench/containers/compose/zookeeper.yaml") >compose.yaml
    docker compose up --detach
    until docker compose run --rm --no-deps -T --entrypoint kafka-topics.sh zookeeper --bootstrap-server kafka1:9092 \
        --create --if-not-exists --topic orders --replication-factor 1; do sleep 2; done
    save json/compose.json ../zk2kraft compose kafka1 --image lab/kafka:4.4.0 --yes --json
    tar -c --exclude=./kraft/scripts --transform 's,^[.],compose,' . | tar -x -C "$frozen"
}

containers() {
    local work
    PATH=$("$bench/containers.sh" up kubernetes):$PATH
    work=$(mktemp -d)
    install --strip "$program" "$work/zk2kraft"
    mkdir "$work"/{kubernetes,compose}
    (cd "$work/kubernetes" && kubernetes)
    (cd "$work/compose" && compose)
    "$bench/containers.sh" down
    rm -rf "$work"
    find "$frozen"/{kubernetes,compose} -type f -exec sed -i -E "s,$work,/srv,g; s,\b[0-9a-f]{48}\b,only-for-tests,g" {} +
}

case ${3-all} in
all) machines; containers ;;
machines | containers) "$3" ;;
*) usage ;;
esac
