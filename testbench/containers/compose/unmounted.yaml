# No volume at all, so the messages are inside the container. They are not root's, as with Bitnami's image.
services:
  kafka1:
    image: lab/kafka:3.9.2
    user: "1001"
    environment: {KAFKA_LOG_DIRS: /tmp/kafka-logs, KAFKA_ZOOKEEPER_CONNECT: "zookeeper:2181", KAFKA_ADVERTISED_LISTENERS: "PLAINTEXT://kafka1:9092",
      KAFKA_LOG_RETENTION_HOURS: -1, JMX_PORT: 5555, GENERATED_FILE: /tmp/server.properties, LOG_DIR: /tmp/logs}
    volumes: []
