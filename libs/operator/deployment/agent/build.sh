#!/bin/sh
# Builds agent.jar from Agent.java, in this folder. $1 is a folder with Kafka's jars, which include Javassist.
# The jar has its source too, so that an operator can read it, and a test can tell whether the jar is up to date.
set -eu
libs=$(realpath "$1")
cd "$(dirname "$0")"
java=${JAVA_HOME:+$JAVA_HOME/bin/}java

trap 'rm -rf classes manifest' EXIT
"$java" -m jdk.compiler/com.sun.tools.javac.Main -proc:none -source 8 -target 8 -Xlint:-options \
    -cp "$(ls "$libs"/javassist-*.jar)" -d classes Agent.java
cp Agent.java classes/zk2kraft
echo 'Premain-Class: zk2kraft.Agent' >manifest
"$java" -m jdk.jartool/sun.tools.jar.Main --create --no-compress --date 2000-01-01T00:00:00Z --file agent.jar \
    --manifest manifest -C classes .
