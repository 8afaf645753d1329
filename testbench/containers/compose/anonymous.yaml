# As many public files: no named volume, so the messages are in an anonymous one. The id is written as -1, as Bitnami's image does.
services:
  kafka1:
    image: lab/kafka:3.9.2
    environment: {KAFKA_BROKER_ID: -1, KAFKA_ZOOKEEPER_CONNECT: "zookeeper:2181", KAFKA_ADVERTISED_LISTENERS: "PLAINTEXT://kafka1:9092", KAFKA_LOG_RETENTION_HOURS: -1}
    volumes: [/var/lib/kafka/data]
