# The broker is in a profile, its file has a setting of KRaft that was left over, and its volume is anonymous.
services:
  kafka1:
    image: lab/kafka:3.9.2
    profiles:
      - streaming
    environment:
      - KAFKA_BROKER_ID=1
      - KAFKA_ZOOKEEPER_CONNECT=zookeeper:2181
      - KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka1:9092
      - KAFKA_CONTROLLER_QUORUM_VOTERS=1@kafka1:29093
    volumes:
      - type: volume
        target: /var/lib/kafka/data
