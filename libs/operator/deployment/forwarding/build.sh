#!/bin/sh
# Builds forwarding.jar from the sources in this folder. $1 is a folder with the jars of Kafka 3.9, which include Javassist.
# It is for Java 8, on which these brokers may run. Like the other jars, it has its sources too.
set -eu
libs=$(realpath "$1")
cd "$(dirname "$0")"
java=${JAVA_HOME:+$JAVA_HOME/bin/}java

trap 'rm -rf classes manifest' EXIT
compile() { "$java" -m jdk.compiler/com.sun.tools.javac.Main -proc:none -Xlint:-options -Werror -d classes "$@"; }
compile --release 8 -cp "$(printf %s: "$libs"/*.jar)" ForwardingAgent.java KafkaPatch.java Forwarder.java ControllerChannel.java ClientCensus.java
compile --release 16 AttachSocket.java
cp ./*.java classes/zk2kraft
printf '%s\n' 'Agent-Class: zk2kraft.ForwardingAgent' 'Can-Retransform-Classes: true' >manifest
"$java" -m jdk.jartool/sun.tools.jar.Main --create --no-compress --date 2000-01-01T00:00:00Z --file forwarding.jar \
    --manifest manifest -C classes .
