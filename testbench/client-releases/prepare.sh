#!/bin/bash
# prepare.sh CLIENT RELEASE SOURCE CACHE
#
# Fetches or compiles one release of a client in a folder of CACHE, unless it is there, and prints the path of a program
# that runs it as README.md describes. The first three arguments are columns of the table. JAVA_17 names the `java`
# for the Java clients.
set -euo pipefail

client=$1 release=$2 source=$3
here=$(cd "$(dirname "$0")" && pwd)
mkdir -p "$4"
cache=$(cd "$4" && pwd)
folder=$cache/$client-$release-${source// /-}
# Old releases need a Java and a Python of their own time.
java=${JAVA_17:-java}
python=python3.11
quick=(-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xmx256m)

# Runs a command unless an earlier run has completed the file that it is for.
fetch_once() {
    local mark=$1.complete
    shift
    if [ ! -e "$mark" ]; then
        "$@" >&2
        touch "$mark"
    fi
}

install_with_pip() {
    python3 -m pip install --quiet --disable-pip-version-check --no-compile --only-binary :all: --upgrade --target "$folder/files" "$@"
}

# Unpacks packages of Debian 11 or 12. It installs nothing, and keeps lists of its own, so it needs no root.
unpack_from_debian() {
    local suite=bookworm
    if [ "$source" = "Debian 11" ]; then suite=bullseye; fi
    local state=$cache/apt-$suite
    local options=(-qq -o "Dir::Etc::sourcelist=$state/sources.list" -o Dir::Etc::sourceparts=- -o "Dir::State::lists=$state/lists"
        -o "Dir::Cache=$state" -o Dir::State::status=/dev/null -o APT::Sandbox::User="$(id -un)")
    mkdir -p "$state/lists/partial"
    # shellcheck disable=SC2016 # These are the names of apt's fields.
    apt-get indextargets --no-release-info --format '$(REPO_URI)' | grep -m 1 '/debian/$' |
        sed "s|.*|deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg target=Packages] & $suite main|" >"$state/sources.list" || [ -s "$state/sources.list" ]
    fetch_once "$state/lists" apt-get "${options[@]}" update
    apt-get "${options[@]}" download "$@"
    for package in ./*.deb; do dpkg-deb --extract "$package" files; done
}

copy_from_maven() {
    MAVEN_OPTS=${quick[*]} mvn --batch-mode --quiet dependency:copy "-Dartifact=$1" "-DoutputDirectory=$2"
}

# Compiles the named files of `go` with a module. The rest of the module's name for sarama depends on its age.
compile_go() {
    local module=$1
    shift
    for file in main "$@"; do
        sed "s|github.com/IBM/sarama|$module|" "$here/go/$file.go" >"$file.go"
    done
    [ -e go.mod ] || go mod init releases
    fetch_once "$folder/files" go get "$module@v$release"
    go build -mod=mod -ldflags='-s -w' -o program >&2
    command=("$folder/program")
}

mkdir -p "$folder"
cd "$folder"
debian=(env "LD_LIBRARY_PATH=$folder/files/usr/lib/x86_64-linux-gnu" "PYTHONPATH=$folder/files/usr/lib/python3/dist-packages")
case $client/$source in
librdkafka/PyPI)
    # The wheels of confluent-kafka contain the library, which needs no particular Python.
    wheel=37
    if [[ $release = 0.* ]]; then wheel=36; fi
    fetch_once "$folder/files" install_with_pip --no-deps --python-version "$wheel" --abi "cp${wheel}m" \
        --platform manylinux2014_x86_64 --platform manylinux_2_28_x86_64 "confluent-kafka==$release"
    library=$(find "$folder/files" -name 'librdkafka*.so*')
    command=(env "LD_LIBRARY_PATH=$(dirname "$library")" python3 "$here/clients.py" librdkafka "$library")
    ;;
kcat/Debian\ 11)
    fetch_once "$folder/files" unpack_from_debian kafkacat librdkafka1 libssl1.1 libyajl2 libsasl2-2
    command=("${debian[@]}" python3 "$here/clients.py" kcat "$folder/files/usr/bin/kafkacat")
    ;;
kcat/Debian\ 12)
    fetch_once "$folder/files" unpack_from_debian kcat librdkafka1 libyajl2 libsasl2-2
    command=("${debian[@]}" python3 "$here/clients.py" kcat "$folder/files/usr/bin/kcat")
    ;;
confluent-kafka-python/Debian\ 12)
    fetch_once "$folder/files" unpack_from_debian python3-confluent-kafka librdkafka1 libsasl2-2
    command=("${debian[@]}" "$python" "$here/clients.py" "$client")
    ;;
kafka-python/Debian*)
    fetch_once "$folder/files" unpack_from_debian python3-kafka
    command=("${debian[@]}" "$python" "$here/clients.py" "$client")
    ;;
*/PyPI)
    fetch_once "$folder/files" install_with_pip --python-version "${python#python}" "${client/confluent-kafka-python/confluent-kafka}==$release"
    command=(env "PYTHONPATH=$folder/files" "$python" "$here/clients.py" "$client")
    ;;
kafkajs/npm)
    fetch_once "$folder/files" npm install --no-audit --no-fund --prefix files "kafkajs@$release"
    command=(env "NODE_PATH=$folder/files/node_modules" node "$here/kafkajs.js")
    ;;
Java/Maven)
    fetch_once "$folder/files" copy_from_maven "org.apache.kafka:kafka-clients:$release" files
    # Before 2.0 SCRAM needs JAXB, which was a part of Java 8.
    for artifact in org.slf4j:slf4j-api:1.7.36 javax.xml.bind:jaxb-api:2.3.1 org.eclipse.jdt:ecj:3.36.0; do
        fetch_once "$cache/$artifact" copy_from_maven "$artifact" "$cache/jars"
    done
    jars=$folder/files/kafka-clients-$release.jar:$cache/jars/slf4j-api-1.7.36.jar:$cache/jars/jaxb-api-2.3.1.jar
    if [ ! "$cache/classes/JavaClient.class" -nt "$here/JavaClient.java" ]; then
        "$java" "${quick[@]}" -jar "$cache/jars/ecj-3.36.0.jar" -17 -nowarn -proc:none -cp "$jars" -d "$cache/classes" "$here/JavaClient.java" >&2
    fi
    command=("$java" "${quick[@]}" -cp "$cache/classes:$jars" JavaClient)
    ;;
sarama/Go)
    export CGO_ENABLED=0
    case $release in
    1.[0-3]?.*) compile_go github.com/Shopify/sarama sarama ;;
    *) compile_go github.com/IBM/sarama sarama ;;
    esac
    ;;
franz-go/Go)
    CGO_ENABLED=0 compile_go github.com/twmb/franz-go franz-go
    ;;
kafka-go/Go)
    export CGO_ENABLED=0
    case $release in
    0.2.*) compile_go github.com/segmentio/kafka-go kafka-go kafka-go-no-sasl ;;
    *) compile_go github.com/segmentio/kafka-go kafka-go kafka-go-sasl ;;
    esac
    ;;
confluent-kafka-go/Go)
    compile_go github.com/confluentinc/confluent-kafka-go/v2 confluent-kafka-go
    ;;
*)
    echo "prepare.sh can't get $client from $source: add a case for it" >&2
    exit 2
    ;;
esac
printf '#!/bin/bash\nexec %s"$@"\n' "$(printf '%q ' "${command[@]}")" >run
chmod +x run
echo "$folder/run"
