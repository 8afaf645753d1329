# Most of what matters is in no variable: the broker's id is generated, its folder is named after its container, its files are root's, and its
# retention and its authorizer are in a mounted file.
services:
  zookeeper:
    image: lab/kafka:3.9.2
    command: [kafka-run-class.sh, org.apache.zookeeper.server.ZooKeeperServerMain, "2181", /var/lib/kafka/data, "2000"]
    environment: {KAFKA_OPTS: -Dzookeeper.admin.enableServer=false}
  kafka1:
    image: lab/kafka:2.8.2
    environment: {KAFKA_ZOOKEEPER_CONNECT: "zookeeper:2181", KAFKA_LISTENERS: "PLAINTEXT://:9092", KAFKA_HEAP_OPTS: -Xmx300m}
    configs: [{source: settings, target: /mounted/server.properties}]
    volumes: ["kafka1:/var/lib/kafka/data"]
configs:
  settings:
    content: |
      log.retention.hours=-1
      authorizer.class.name=kafka.security.authorizer.AclAuthorizer
      allow.everyone.if.no.acl.found=true
volumes: {kafka1: {}}
