services:
  kafka1: &broker
    image: lab/kafka:3.9.2
    environment: &settings
      KAFKA_BROKER_ID: 1
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka1:9092
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
      KAFKA_LISTENERS: PLAINTEXT://:9092
      KAFKA_LOG_DIRS: /var/lib/kafka/data
      KAFKA_LOG_RETENTION_HOURS: -1
      KAFKA_DEFAULT_REPLICATION_FACTOR: 2
      KAFKA_HEAP_OPTS: -Xmx300m
      # The usual port of the controllers is taken.
      JMX_PORT: 9093
    volumes: ["kafka1:/var/lib/kafka/data"]
  kafka2:
    <<: *broker
    environment: {<<: *settings, KAFKA_BROKER_ID: 2, KAFKA_ADVERTISED_LISTENERS: "PLAINTEXT://kafka2:9092"}
    volumes: ["kafka2:/var/lib/kafka/data"]
volumes: {kafka1: {}, kafka2: {}}
