#!/bin/sh
# Builds probe.jar from ZooKeeperProbe.java, in this folder. It is for Java 8, on which Kafka 3.9 may run.
# Like the agent's jar, it has its source too.
set -eu
cd "$(dirname "$0")"
java=${JAVA_HOME:+$JAVA_HOME/bin/}java

trap 'rm -rf classes' EXIT
"$java" -m jdk.compiler/com.sun.tools.javac.Main --release 8 -Xlint:all,-options -Werror -d classes ZooKeeperProbe.java
cp ZooKeeperProbe.java classes/zk2kraft
"$java" -m jdk.jartool/sun.tools.jar.Main --create --no-compress --no-manifest --date 2000-01-01T00:00:00Z --file probe.jar -C classes .
