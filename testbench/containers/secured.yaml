# Three brokers of Kafka 2.8 with SASL, TLS and two log directories. An init container writes their file and their JAAS file, and copies their stores, as in
# Bitnami's chart. Pods are only replaced by hand. An empty file hides Perl, which Apache's image lacks.
{apiVersion: v1, kind: Service, metadata: {name: kafka}, spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {app: kafka}}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: kafka}
data:
  empty: ""
  prepare.sh: |
    cp /stores/* /made
    cat >/made/server.properties <<END
    broker.id=$((100 + ${HOSTNAME##*-}))
    zookeeper.connect=zookeeper:2181
    log.dirs=/var/lib/kafka/data/first,/var/lib/kafka/data/second
    log.retention.hours=-1
    listeners=SASL_SSL://:9092
    advertised.listeners=SASL_SSL://$HOSTNAME.kafka.streaming.svc.cluster.local:9092
    security.inter.broker.protocol=SASL_SSL
    sasl.enabled.mechanisms=PLAIN
    sasl.mechanism.inter.broker.protocol=PLAIN
    ssl.keystore.location=/made/keystore.p12
    ssl.keystore.password=store-secret
    ssl.truststore.location=/made/truststore.jks
    ssl.truststore.password=store-secret
    authorizer.class.name=kafka.security.authorizer.AclAuthorizer
    super.users=User:kafka
    offsets.topic.num.partitions=3
    END
    echo 'KafkaServer { org.apache.kafka.common.security.plain.PlainLoginModule required
        username="kafka" password="kafka-secret" user_kafka="kafka-secret"; };' >/made/jaas.conf
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: kafka}
spec:
  replicas: 3
  serviceName: kafka
  podManagementPolicy: Parallel
  updateStrategy: {type: OnDelete}
  selector: {matchLabels: {app: kafka}}
  template:
    metadata: {labels: {app: kafka}}
    spec:
      securityContext: {runAsNonRoot: true, runAsUser: 1001, fsGroup: 1001, seccompProfile: {type: RuntimeDefault}}
      initContainers:
        - name: prepare
          image: lab/kafka:2.8.2
          command: [bash, /scripts/prepare.sh]
          securityContext: &locked {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: made, mountPath: /made}, {name: made, mountPath: /tmp}, {name: scripts, mountPath: /scripts}, {name: stores, mountPath: /stores}]
      containers:
        - name: sidecar
          image: lab/kafka:2.8.2
          command: [bash, -c, "trap exit TERM; sleep infinity & wait"]
          securityContext: *locked
        - name: kafka
          image: lab/kafka:2.8.2
          command: [kafka-server-start.sh, /made/server.properties]
          securityContext: *locked
          env:
            - {name: KAFKA_OPTS, value: -Djava.security.auth.login.config=/made/jaas.conf}
            - {name: KAFKA_HEAP_OPTS, value: -Xmx300m}
            - {name: JMX_PORT, value: "5555"}
            - {name: LOG_DIR, value: /made/logs}
          volumeMounts:
            - {name: data, mountPath: /var/lib/kafka/data}
            - {name: made, mountPath: /made}
            - {name: tmp, mountPath: /tmp}
            - {name: scripts, mountPath: /usr/bin/perl, subPath: empty}
      volumes: [{name: made, emptyDir: {}}, {name: tmp, emptyDir: {}}, {name: scripts, configMap: {name: kafka}}, {name: stores, secret: {secretName: stores}}]
  volumeClaimTemplates: [{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 8Gi}}}}]
