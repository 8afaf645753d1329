services:
  zookeeper:
    image: lab/kafka:3.9.2
    command: [kafka-run-class.sh, org.apache.zookeeper.server.ZooKeeperServerMain, "2181", /var/lib/kafka/data, "2000"]
    environment: {KAFKA_OPTS: -Dzookeeper.admin.enableServer=false}
