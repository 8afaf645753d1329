# The pods of the three controllers, which stay after the migration. This was derived from the brokers' pods: edit it before
# `zk2kraft migrate` creates them. The image, the command and the volumes for data and settings are added for you.
# Later edits take effect at the end of the migration.
apiVersion: v1
kind: PodTemplate
metadata:
  name: kafka-controller
  namespace: streaming
template:
  metadata:
    annotations: {}
    labels: {}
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
    - env:
      - name: KAFKA_JMX_OPTS
        value: -Dcom.sun.management.jmxremote.port=5555 -Dcom.sun.management.jmxremote.rmi.port=5555
          -Dcom.sun.management.jmxremote.authenticate=false -Dcom.sun.management.jmxremote.ssl=false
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
    enableServiceLinks: false
    schedulerName: default-scheduler
    securityContext:
      fsGroup: 1001
      fsGroupChangePolicy: OnRootMismatch
      runAsNonRoot: true
      runAsUser: 1001
      seccompProfile:
        type: RuntimeDefault
