# Variables for Kafka's start script, as the broker had them before its migration to KRaft.
# A variable that you set or change in its service takes precedence.
# The old release was in /opt/kafka_2.13-3.9.2
# The old release was in /opt/kafka
[ -n "$KAFKA_JVM_PERFORMANCE_OPTS" ] || export KAFKA_JVM_PERFORMANCE_OPTS='-server -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Djava.awt.headless=true'
[ -n "$KAFKA_LOG4J_OPTS" ] || export KAFKA_LOG4J_OPTS=-Dlog4j.configuration=file:/opt/kafka_2.13-3.9.2/config/log4j.properties
