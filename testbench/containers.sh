#!/bin/bash
# Docker with compose, and a Kubernetes of one node, from Debian's and conda-forge's packages. No registry of images is used. All of it lives in
# namespaces and control groups of its own, without a way out. Run it as root. testbench/README.md has what it needs.
#
#   containers.sh up [kubernetes] | run COMMAND.. | down
#
# `up` prints a folder with `docker` and `kubectl` for the operator's PATH. Exit code 69 means that containers can't be had here.
set -euo pipefail
umask 022
self=$(realpath "${BASH_SOURCE[0]}")
project=${self%/*/*}
target=$(cd "$project" && realpath "${CARGO_TARGET_DIR:-target}")
lab=$target/containers
root=$lab/node
address=192.0.2.1
# The operator has rights only here.
namespace=streaming
releases=(2.8.2 3.9.2 4.4.0)

give_up() { echo "$*" >&2; exit 69; }

# Repeats a command until it succeeds, for four minutes at most.
eventually() {
    local end=$((SECONDS + 240))
    until "$@" &>/dev/null; do
        ((SECONDS < end)) || { "$@"; return; }
        sleep 0.5
    done
}

bootstrap() {
    [[ ! -e /sys/fs/cgroup/cgroup.controllers ]] || give_up "this lab needs version 1 of the control groups"
    command -v micromamba >/dev/null || give_up "Kubernetes comes from conda-forge, and micromamba is not installed"
    # The images are made of the system of the other lab, which has Java 17.
    "$project/testbench/lab.sh" bootstrap
    [[ ! -e $root/complete ]] || return 0
    rm -rf --one-file-system "$lab"
    mkdir -p "$lab"
    {
        unshare --mount debootstrap --variant=minbase trixie "$root" &&
            printf '#!/bin/sh\nexit 101\n' | install /dev/stdin "$root/usr/sbin/policy-rc.d" &&
            DEBIAN_FRONTEND=noninteractive chroot "$root" apt-get install --yes --no-install-recommends \
                --option Dpkg::Options::=--force-unsafe-io docker{.io,-cli,-compose} containernetworking-plugins iproute2 openssl etcd-server busybox-static &&
            micromamba create --yes --channel conda-forge --prefix "$lab/download" kubernetes-{server,node,client}=1.34.3 'kubernetes-helm<4' coredns &&
            cp "$lab"/download/bin/{kube{let,ctl,-apiserver,-controller-manager,-scheduler,-proxy},helm,coredns} "$root/usr/local/bin"
    } &>"$lab/bootstrap.log" || give_up "Docker and Kubernetes can't be installed: see containers/bootstrap.log in the target folder"
    rm -rf "$lab/download"
    touch "$root/complete"
}

join_groups() { local group; while read -r group; do echo $BASHPID >"$group/cgroup.procs"; done <"$lab/groups"; }

# Runs a command on the node. That has this machine's folder for temporary files, so a command that is typed there stays there.
run() {
    local folder=/root
    [[ $PWD != "${TMPDIR:-/tmp}"/* ]] || folder=$PWD
    join_groups
    exec nsenter --target "$(<"$lab/pid")" --all --wdns="$folder" env -i HOME=/root PATH=/usr/local/bin:/usr/sbin:/usr/bin "$@"
}

on_node() (run "$@")

boot() {
    [[ ! -e $lab/groups ]] || { echo "a lab is up already: end it with testbench/containers.sh down" >&2; exit 1; }
    # Our groups lie below the caller's, so the caller's limits still hold.
    awk -F : '$2 { sub("name=", "", $2); print "/sys/fs/cgroup/" $2 $3 "/zk2kraft-containers" }' /proc/self/cgroup >"$lab/groups"
    xargs mkdir -p <"$lab/groups" || { rm "$lab/groups"; give_up "control groups can't be created"; }
    local group file
    group=$(grep cpuset "$lab/groups")
    for file in cpus mems; do cat "$group/../cpuset.$file" >"$group/cpuset.$file"; done
    # A new group gets as much CPU time as a single process, and this one has dozens.
    echo 10240 >"$(grep -E '/cpu(,cpuacct)?/' "$lab/groups")/cpu.shares"
    install "$project/testbench/containers/node.sh" "$root/usr/local/bin/node"
    cp "$project/zk2kraft/package/kubernetes/role.yaml" "$root/root"
    (join_groups && exec setsid unshare --net --mount --pid --uts --ipc --cgroup --fork \
        "$project/testbench/containers/node.sh" boot "$root" "${TMPDIR:-/tmp}") </dev/null &>"$lab/boot.log" &
    eventually pgrep --parent $!
    pgrep --parent $! >"$lab/pid"
    eventually test -e "/proc/$(<"$lab/pid")/root/run/booted" || { down; give_up "the node does not boot: $(tail -n 1 "$lab/boot.log")"; }
}

# Builds lab/kafka:VERSION, unless it is there with the present scripts.
build_images() {
    local version context sum
    on_node docker image inspect lab/java &>/dev/null ||
        tar -C "$target/lab/base" -c --exclude=./{opt,srv,var/{cache,lib},usr/share/{doc,locale,man},root/.ssh,etc/{kafka,ssh}} \
            --exclude='./usr/lib/jvm/java-[81]' --exclude=./usr/lib/jvm/java-11 --exclude='./usr/lib/python*' --exclude=./usr/bin/{ps,pgrep,pkill} . |
        on_node docker import --change 'ENV PATH=/usr/bin LANG=C.UTF-8' --change 'CMD ["sleep", "infinity"]' - lab/java
    sum=$(cat "$project"/testbench/{containers/{Dockerfile,entry-point.sh},lab/release/*} | sha256sum | cut -c 1-12)
    for version in "${releases[@]}"; do
        ! on_node docker image inspect "lab/kafka-$sum:$version" &>/dev/null || continue
        context=$(mktemp -d)
        "$project/testbench/lab.sh" unpack "$version" "$context/kafka"
        cp "$project"/testbench/containers/{Dockerfile,entry-point.sh} "$root/usr/bin/busybox" "$context"
        # The image of Kafka 4 has another user and another folder than the old ones, and BusyBox, as Apache's has.
        set -- RUNS_AS=0 RELEASE=/opt/vendor/kafka TOOLS=/usr/bin OWN_VOLUME=/etc/kafka/secrets
        [[ $version != 4.* ]] || set -- RUNS_AS=1000 RELEASE=/opt/kafka TOOLS=/busybox OWN_VOLUME=/var/lib/kafka/data
        on_node docker build --quiet "${@/#/--build-arg=}" --tag "lab/kafka:$version" --tag "lab/kafka-$sum:$version" "$context"
        rm -rf "$context" "$root/loaded"
    done
}

# The operator's programs. Only they enter the lab's network, so zk2kraft itself reaches neither a container nor a pod.
write_programs() {
    mkdir -p "$lab/bin"
    printf '#!/bin/sh\nexec %q run docker "$@"\n' "$self" | install /dev/stdin "$lab/bin/docker"
    for program in kubectl helm; do
        # shellcheck disable=SC2016 # That script expands it.
        printf '#!/bin/sh\nKUBECONFIG=%q/${LAB_USER:-operator}.yaml exec nsenter --net=%q %q "$@"\n' "$root/root" "/proc/$(<"$lab/pid")/ns/net" \
            "$root/usr/local/bin/$program" | install /dev/stdin "$lab/bin/$program"
    done
}

up() {
    {
        bootstrap
        boot
        on_node node start-docker $address
        build_images
        [[ ${1-} != kubernetes ]] || on_node node start-kubernetes $address $namespace "${releases[@]/#/lab/kafka:}"
        write_programs
    } >&2
    echo "$lab/bin"
}

down() {
    [[ -e $lab/groups ]] || return 0
    local group
    # A pid namespace ends with its first process, and its mounts, bridges and firewall rules go with it.
    [[ ! -s $lab/pid ]] || kill -KILL "$(<"$lab/pid")" || true
    while read -r group; do [[ ! -d $group ]] || eventually find "$group" -type d -delete; done <"$lab/groups"
    rm -rf --one-file-system "${lab:?}"/{pid,groups,bin} "$root"/{var/lib/kubelet,var/log/pods,volumes}
}

probe() {
    bootstrap
    boot
    down
}

case ${1-} in
up | run | down | bootstrap | probe) "$@" ;;
*) sed -n 's/^#   cont/usage: cont/p' "$self" >&2 && exit 2 ;;
esac
