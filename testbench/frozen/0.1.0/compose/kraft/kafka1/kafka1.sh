# Starts the broker with the options that it had before its migration to KRaft.
export KAFKA_JVM_PERFORMANCE_OPTS="-server -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Djava.awt.headless=true"
export KAFKA_LOG4J_OPTS="-Dlog4j.configuration=file:/etc/kafka-broker/36baf425-log4j.properties"
export LOG_DIR="/tmp/logs"
exec /opt/kafka/bin/kafka-server-start.sh /etc/kafka-broker/kafka1.properties
