#!/bin/sh
# Builds the jar $1 from the sources in the folder of that name: agent, forwarding, probe or retry. All but the probe need $2, a folder
# with Kafka's jars, which include Javassist.
#
# The classes are for Java 8, on which Kafka 3.9 may run. Each jar has its sources too, so that an operator can read them, and a test can
# tell whether the jar is up to date.
set -eu
name=${1:?name the jar: agent, forwarding, probe or retry}
[ "$name" = probe ] || libs=$(realpath "${2:?name a folder with the jars of Kafka}")
cd "$(dirname "$0")/$name"
java=${JAVA_HOME:+$JAVA_HOME/bin/}java

trap 'rm -rf classes manifest' EXIT
compile() { "$java" -m jdk.compiler/com.sun.tools.javac.Main -proc:none -Xlint:-options -Werror -d classes "$@"; }
sources=classes/zk2kraft
case $name in
agent)
    compile -source 8 -target 8 -cp "$(ls "$libs"/javassist-*.jar)" ./*.java
    echo 'Premain-Class: zk2kraft.Agent' >manifest
    ;;
forwarding)
    set --
    for source in ./*.java; do [ "$source" = ./AttachSocket.java ] || set -- "$@" "$source"; done
    compile --release 8 -cp "$(printf %s: "$libs"/*.jar)" "$@"
    compile --release 16 AttachSocket.java
    printf '%s\n' 'Agent-Class: zk2kraft.ForwardingAgent' 'Can-Retransform-Classes: true' >manifest
    ;;
probe) compile --release 8 -Xlint:all,-options ./*.java ;;
retry)
    compile -source 8 -target 8 -cp "$(ls "$libs"/kafka-clients-*.jar)" ./*.java
    sources=classes
    ;;
*) echo "there is no jar $name" >&2 && exit 2 ;;
esac

cp ./*.java "$sources"
if [ -f manifest ]; then set -- --manifest manifest; else set -- --no-manifest; fi
"$java" -m jdk.jartool/sun.tools.jar.Main --create --no-compress --date 2000-01-01T00:00:00Z --file "$name.jar" "$@" -C classes .
