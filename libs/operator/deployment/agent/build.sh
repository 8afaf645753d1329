#!/bin/sh
# Builds agent.jar from Agent.java, in this folder, and tries it with the jars of the Kafka release in the folder $1.
# A Java without the module jdk.compiler only tries a jar that is there already.
set -eu
cd "$(dirname "$0")"
java=${JAVA_HOME:+$JAVA_HOME/bin/}java

if "$java" --list-modules 2>/dev/null | grep -q '^jdk\.compiler'; then
    trap 'rm -rf classes manifest' EXIT
    "$java" -m jdk.compiler/com.sun.tools.javac.Main -proc:none -source 8 -target 8 -Xlint:-options \
        -cp "$(ls "$1"/javassist-*.jar)" -d classes Agent.java
    echo 'Premain-Class: zk2kraft.Agent' >manifest
    "$java" -m jdk.jartool/sun.tools.jar.Main --create --file agent.jar --manifest manifest -C classes .
elif [ ! -f agent.jar ]; then
    echo "$java has no compiler (the module jdk.compiler)" >&2
    exit 1
fi
"$java" -javaagent:agent.jar -cp "$1/*" -version
