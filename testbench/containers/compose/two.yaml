# Two brokers with SASL and TLS between them, and stores that are mounted.
services:
  kafka1: &broker
    image: lab/kafka:3.9.2
    environment: &settings
      KAFKA_BROKER_ID: 1
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka1:9092,SASL_SSL://kafka1:9091
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
      KAFKA_LISTENERS: PLAINTEXT://:9092,SASL_SSL://:9091
      KAFKA_SECURITY_INTER_BROKER_PROTOCOL: SASL_SSL
      KAFKA_SASL_ENABLED_MECHANISMS: PLAIN
      KAFKA_SASL_MECHANISM_INTER_BROKER_PROTOCOL: PLAIN
      KAFKA_OPTS: -Djava.security.auth.login.config=/jaas.conf -Dzookeeper.sasl.client=false
      KAFKA_SSL_KEYSTORE_LOCATION: /stores/keystore.p12
      KAFKA_SSL_KEYSTORE_PASSWORD: store-secret
      KAFKA_SSL_TRUSTSTORE_LOCATION: /stores/truststore.jks
      KAFKA_SSL_TRUSTSTORE_PASSWORD: store-secret
      KAFKA_LOG_DIRS: /var/lib/kafka/data
      KAFKA_LOG_RETENTION_HOURS: -1
      KAFKA_DEFAULT_REPLICATION_FACTOR: 2
      KAFKA_HEAP_OPTS: -Xmx300m
      # The usual port of the controllers is taken.
      JMX_PORT: 9093
    configs: [{source: logins, target: /jaas.conf}]
    volumes: ["kafka1:/var/lib/kafka/data", "./stores:/stores:ro"]
  kafka2:
    <<: *broker
    environment: {<<: *settings, KAFKA_BROKER_ID: 2, KAFKA_ADVERTISED_LISTENERS: "PLAINTEXT://kafka2:9092,SASL_SSL://kafka2:9091"}
    volumes: ["kafka2:/var/lib/kafka/data", "./stores:/stores:ro"]
configs:
  logins:
    content: |
      KafkaServer { org.apache.kafka.common.security.plain.PlainLoginModule required
          username="kafka" password="kafka-secret" user_kafka="kafka-secret"; };
volumes: {kafka1: {}, kafka2: {}}
