{apiVersion: v1, kind: Service, metadata: {name: kafka}, spec: {clusterIP: None, selector: {app: kafka}}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: kafka}
data: {server.properties: "log.retention.hours=-1\n"}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: kafka}
spec:
  replicas: 3
  serviceName: kafka
  selector: {matchLabels: {app: kafka}}
  template:
    metadata: {labels: {app: kafka}}
    spec:
      securityContext: {runAsNonRoot: true, runAsUser: 1001, fsGroup: 1001, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: broker
          image: lab/kafka:3.9.2
          securityContext: {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          env:
            - {name: KAFKA_BROKER_ID, valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: KAFKA_ZOOKEEPER_CONNECT, value: zookeeper:2181/kafka}
            - {name: KAFKA_LISTENERS, value: "INTERNAL://:9091,CLIENTS://:9092"}
            - name: KAFKA_ADVERTISED_LISTENERS
              value: INTERNAL://kafka-$(KAFKA_BROKER_ID).kafka.streaming.svc.cluster.local:9091,CLIENTS://$(POD_IP):9092
            - {name: KAFKA_LISTENER_SECURITY_PROTOCOL_MAP, value: "INTERNAL:PLAINTEXT,CLIENTS:PLAINTEXT"}
            - {name: KAFKA_INTER_BROKER_LISTENER_NAME, value: INTERNAL}
            - {name: KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR, value: "3"}
            - {name: KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS, value: "3"}
            - {name: KAFKA_HEAP_OPTS, value: -Xmx300m}
            - {name: JMX_PORT, value: "5555"}
            - {name: GENERATED_FILE, value: /tmp/server.properties}
            - {name: LOG_DIR, value: /tmp/logs}
          readinessProbe: {tcpSocket: {port: 9092}, periodSeconds: 2}
          volumeMounts: [{name: data, mountPath: /var/lib/kafka/data}, {name: settings, mountPath: /mounted}, {name: tmp, mountPath: /tmp}]
      volumes: [{name: settings, configMap: {name: kafka}}, {name: tmp, emptyDir: {}}]
  volumeClaimTemplates: [{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 8Gi}}}}]
