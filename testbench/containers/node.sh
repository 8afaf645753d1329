#!/bin/bash
# What containers.sh runs inside its namespaces.
set -euo pipefail

eventually() { for _ in {1..480}; do "$@" &>/dev/null && return; sleep 0.5; done; "$@"; }

start() { setsid "$@" </dev/null &>"/var/log/$1.log" & }

# Becomes the first process of the node in the folder $1. The folder $2 is shared with the host.
boot() {
    local name key
    mount --bind "$1" "$1" && cd "$1"
    mkdir -p "./$2" && mount --bind "$2" "./$2"
    mount -t proc proc proc && mount -t sysfs -o ro sysfs sys
    for name in run sys/fs/cgroup; do mount -t tmpfs tmpfs $name; done
    # shellcheck disable=SC2013 # These names have no spaces.
    for name in $(cut -d : -f 2 /proc/self/cgroup); do
        mkdir "sys/fs/cgroup/${name#name=}" && mount -t cgroup -o "$name" cgroup "sys/fs/cgroup/${name#name=}"
    done
    mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts && ln -sf null dev/kmsg
    # Only the settings of our own network can be written. The six that kubelet sets for the whole machine are plain files here.
    mount --bind proc/sys proc/sys && mount --bind proc/sys/net proc/sys/net && mount -o remount,bind,ro proc/sys
    for key in vm/{overcommit_memory,panic_on_oom} kernel/{panic,panic_on_oops,keys/root_max{keys,bytes}}; do
        cat "proc/sys/$key" >"run/${key##*/}" && mount --bind "run/${key##*/}" "proc/sys/$key"
    done
    mkdir -p old && pivot_root . old && cd / && umount -l /old && mount --make-rshared /
    hash -r
    hostname node && echo "127.0.0.1 localhost node" >/etc/hosts
    touch /run/booted
    # A lab that was forgotten ends by itself.
    exec env -i /usr/bin/docker-init -- sleep 14400
}

# $1 is the node's address.
start_docker() {
    ip link set lo up && ip link add eth0 up type bridge && ip address add "$1/24" dev eth0 && ip route add default dev eth0
    echo "nameserver $1" >/etc/resolv.conf
    echo 1 >/proc/sys/net/ipv4/ip_forward
    # Without CAP_SYS_RESOURCE no process may lower its OOM score, so containerd is told not to ask for that.
    printf '%s\n' 'version = 2' '[plugins."io.containerd.grpc.v1.cri"]' 'sandbox_image = "lab/java:latest"' 'restrict_oom_score_adj = true' \
        'cni.bin_dir = "/usr/lib/cni"' >/etc/containerd/config.toml
    mkdir -p /etc/cni/net.d
    echo '{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge", "isDefaultGateway": true, "hairpinMode": true,
        "ipam": {"type": "host-local", "subnet": "198.51.100.0/24", "dataDir": "/run/ipam"}}]}' >/etc/cni/net.d/pods.conflist
    start containerd && eventually ctr version
    start dockerd --containerd /run/containerd/containerd.sock && eventually docker info
    # What an earlier lab has left.
    docker ps --all --quiet | xargs -r docker rm --force
    docker volume prune --all --force && docker network prune --force
    ctr --namespace k8s.io containers list --quiet | xargs -r ctr --namespace k8s.io containers delete
}

# Writes the file $1 for the user with the token $2.
write_kubeconfig() {
    local kubectl=(kubectl --kubeconfig "$1" config)
    "${kubectl[@]}" set-cluster lab --server "https://$address:6443" --certificate-authority certificate --embed-certs
    "${kubectl[@]}" set-credentials lab --token "$2"
    "${kubectl[@]}" set-context lab --cluster lab --user lab && "${kubectl[@]}" use-context lab
}

# $1 is the node's address, $2 the operator's namespace, and the rest are images.
start_kubernetes() {
    local address=$1 namespace=$2 config=--kubeconfig=/root/.kube/config admin operator migration number
    mkdir -p /run/kubernetes && cd /run/kubernetes
    admin=$(openssl rand -hex 16) operator=$(openssl rand -hex 16) migration=$(openssl rand -hex 16)
    openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=api -addext "subjectAltName=IP:$address" -keyout key -out certificate 2>/dev/null
    printf '%s\n' "$admin,admin,1,system:masters" "$operator,operator,2" "$migration,migration,3" >tokens
    write_kubeconfig /root/.kube/config "$admin" && write_kubeconfig /root/operator.yaml "$operator"
    write_kubeconfig /root/migration.yaml "$migration"
    start etcd --data-dir etcd
    start kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address "$address" --service-cluster-ip-range 203.0.113.0/24 \
        --tls-cert-file certificate --tls-private-key-file key --token-auth-file tokens --authorization-mode RBAC \
        --service-account-{,signing-}key-file=key --service-account-issuer lab --kubelet-preferred-address-types InternalIP
    [[ -e /loaded ]] || { docker save lab/java "${@:3}" | ctr --namespace k8s.io images import - && touch /loaded; }
    eventually kubectl get --raw /readyz
    start kube-controller-manager $config --leader-elect=false --root-ca-file certificate --service-account-private-key-file key
    start kube-scheduler $config --leader-elect=false
    start kube-proxy $config --conntrack-max-per-core 0 --oom-score-adj 0
    start kubelet $config --container-runtime-endpoint unix:///run/containerd/containerd.sock --node-ip "$address" --oom-score-adj 0 \
        --cluster-dns "$address" --cluster-domain cluster.local --fail-swap-on=false --eviction-hard= --image-gc-high-threshold 100 \
        --max-open-files "$(ulimit -Hn)"
    # Answers are kept for 30 s, as in a cluster from kubeadm.
    printf '%s\n' '. {' 'kubernetes cluster.local in-addr.arpa {' 'kubeconfig /root/.kube/config lab' 'ttl 30' '}' 'cache 30' '}' >Corefile
    start coredns
    # There is no provisioner, so volumes are made ahead.
    for number in {1..30}; do
        mkdir -p "/volumes/$number"
        echo "---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: volume-$number}, spec: {capacity: {storage: 100Gi}, accessModes: [ReadWriteOnce],
  local: {path: /volumes/$number},
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}}}}"
    done | kubectl create --filename -
    kubectl create namespace "$namespace"
    kubectl label namespace "$namespace" pod-security.kubernetes.io/enforce=restricted
    kubectl create rolebinding operator --namespace "$namespace" --clusterrole edit --user operator
    # zk2kraft itself has only the rights that its guide asks for.
    kubectl create --namespace "$namespace" --filename /root/role.yaml
    kubectl create rolebinding zk2kraft --namespace "$namespace" --role zk2kraft --user migration
    eventually kubectl get serviceaccount default --namespace "$namespace"
    eventually kubectl wait --for condition=Ready node/node
}

"${1//-/_}" "${@:2}"
