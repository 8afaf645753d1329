apiVersion: v1
kind: Service
metadata:
  annotations:
    meta.helm.sh/release-name: kafka
    meta.helm.sh/release-namespace: streaming
  labels:
    app.kubernetes.io/component: controller
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: kafka-controller
  name: kafka-controller
  namespace: streaming
spec:
  clusterIP: None
  ports:
  - name: tcp-controller
    port: 9093
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: controller
    app.kubernetes.io/name: kafka-controller
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  annotations:
    meta.helm.sh/release-name: kafka
    meta.helm.sh/release-namespace: streaming
  labels:
    app.kubernetes.io/component: controller
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: kafka-controller
  name: kafka-controller
  namespace: streaming
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/component: controller
      app.kubernetes.io/name: kafka-controller
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  annotations:
    meta.helm.sh/release-name: kafka
    meta.helm.sh/release-namespace: streaming
    zk2kraft/temporary: zk2kraft removes this mark at the end of the migration
  labels:
    app.kubernetes.io/component: controller
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: kafka-controller
  name: kafka-controller
  namespace: streaming
spec:
  podManagementPolicy: Parallel
  replicas: 3
  selector:
    matchLabels:
      app.kubernetes.io/component: controller
      app.kubernetes.io/name: kafka-controller
  serviceName: kafka-controller
  template:
    metadata:
      annotations: {}
      labels:
        app.kubernetes.io/component: controller
        app.kubernetes.io/name: kafka-controller
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/component: controller
                  app.kubernetes.io/name: kafka-controller
              topologyKey: kubernetes.io/hostname
            weight: 100
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/component: controller
                  app.kubernetes.io/name: kafka-controller
              topologyKey: topology.kubernetes.io/zone
            weight: 100
      automountServiceAccountToken: false
      containers:
      - command:
        - bash
        - -c
        - |
          id=$((3000 + ${HOSTNAME##*-}))
          start_kafka() { LOG_DIR=/tmp KAFKA_HEAP_OPTS=${KAFKA_HEAP_OPTS:--XX:MaxRAMPercentage=66} EXTRA_ARGS='-name kafkaServer' KAFKA_LOG4J_OPTS=-Dlog4j2.level=INFO exec /opt/kafka/bin/kafka-server-start.sh /etc/kafka-controller/controller-$id.properties; }
          files=/etc/kafka-controller data=/var/lib/kafka-controller/$id program=/var/lib/kafka-controller/zk2kraft
          # shellcheck shell=bash disable=SC2154
          # Runs zk2kraft's controller while the file `enabled` is there, and Kafka's once the directory is handed over.
          kafka_file=$files/controller-$id.properties
          trap 'kill $! 2>/dev/null; wait; exit' TERM
          while true; do
              rm -f /tmp/controller.pid
              if [[ ! -d $data/raft && -d $data/before-hand-over/raft && ! -f $kafka_file ]]; then
                  install -m 600 "$data/kafka.properties" "$kafka_file.new" && sync && mv "$kafka_file.new" "$kafka_file"
              fi
              [[ -d $data/raft || ! -f $kafka_file ]] || start_kafka
              # A stop waits for the file with the process id, so that is there before the second look.
              if [[ -e $files/enabled ]] && : >/tmp/controller.pid && [[ -e $files/enabled ]]; then
                  "$program" controller run "$files/zk2kraft-$id.properties" &
                  echo $! >/tmp/controller.pid
                  if wait $!; then rm -f "$files/enabled" && continue; fi
                  rm -f /tmp/controller.pid
              fi
              sleep 0.5 &
              wait $!
          done
        env:
        - name: KAFKA_JMX_OPTS
          value: -Dcom.sun.management.jmxremote.port=5555 -Dcom.sun.management.jmxremote.rmi.port=5555
            -Dcom.sun.management.jmxremote.authenticate=false -Dcom.sun.management.jmxremote.ssl=false
        image: lab/kafka:4.4.0
        name: broker
        resources:
          limits:
            memory: 1536Mi
          requests:
            cpu: 100m
            memory: 1536Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        volumeMounts:
        - mountPath: /tmp
          name: kraft-tmp
        - mountPath: /var/lib/kafka-controller
          name: data
        - mountPath: /etc/kafka-controller
          name: data
          subPath: files
      enableServiceLinks: false
      schedulerName: default-scheduler
      securityContext:
        fsGroup: 1001
        fsGroupChangePolicy: OnRootMismatch
        runAsNonRoot: true
        runAsUser: 1001
        seccompProfile:
          type: RuntimeDefault
      volumes:
      - emptyDir: {}
        name: kraft-tmp
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 8Gi
