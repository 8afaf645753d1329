# Kafka in KRaft mode. A node's settings are in kraft/SERVICE/SERVICE.properties, and no longer in its variables.
services:
  kafka1:
    image: "lab/kafka:4.4.0"
    user: "0:0"
    entrypoint: [bash, /etc/kafka-broker/kafka1.sh]
    volumes: ["./kraft/kafka1:/etc/kafka-broker:ro"]
