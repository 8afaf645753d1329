#!/bin/sh
# Builds retry.jar from the class in this folder. $1 is a folder with Kafka's jars.
# The jar has its source too, so that an operator can read it, and a test can tell whether the jar is up to date.
set -eu
libs=$(realpath "$1")
cd "$(dirname "$0")"
java=${JAVA_HOME:+$JAVA_HOME/bin/}java

trap 'rm -rf classes' EXIT
"$java" -m jdk.compiler/com.sun.tools.javac.Main -proc:none -source 8 -target 8 -Xlint:-options \
    -cp "$(ls "$libs"/kafka-clients-*.jar)" -d classes AuthorizerNotReadyException.java
cp AuthorizerNotReadyException.java classes
"$java" -m jdk.jartool/sun.tools.jar.Main --create --no-compress --no-manifest --date 2000-01-01T00:00:00Z --file retry.jar -C classes .
