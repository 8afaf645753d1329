{{- $image := printf "%s:%s" .Values.image.repository .Values.image.tag }}
{{- $locked := `{readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}` }}
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: kafka, namespace: {{ .Release.Namespace }}}
spec:
  replicas: {{ .Values.broker.replicaCount }}
  serviceName: kafka
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: kafka, app.kubernetes.io/component: broker}}
  template:
    metadata:
      labels: {app: kafka, app.kubernetes.io/component: broker, role: serves-clients, team: streaming}
      annotations: {checksum/users: {{ toJson .Values.users | sha256sum }}}
    spec:
      securityContext: {runAsNonRoot: true, runAsUser: 1001, fsGroup: 1001, seccompProfile: {type: RuntimeDefault}}
      initContainers:
        - name: prepare
          image: {{ $image }}
          command: [bash, /scripts/prepare.sh]
          securityContext: {{ $locked }}
          env:
            - {name: OWN_PASSWORD, valueFrom: {secretKeyRef: {name: users, key: own}}}
            - {name: USERS, valueFrom: {secretKeyRef: {name: users, key: users}}}
            - {name: NODE, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
          volumeMounts: [{name: made, mountPath: /made}, {name: scripts, mountPath: /scripts}, {name: tmp, mountPath: /tmp}]
      containers:
        - name: kafka
          image: {{ $image }}
          command: {{ toJson .Values.broker.command }}
          args: {{ toJson .Values.broker.args }}
          securityContext: {{ $locked }}
          resources: {limits: {cpu: "2", memory: 1Gi}, requests: {cpu: 50m}}
          env:
            - {name: KAFKA_HEAP_OPTS, value: -Xmx300m}
            - {name: JMX_PORT, value: "5555"}
            - {name: LOG_DIR, value: /tmp/logs}
            {{- range .Values.broker.extraEnvVars }}
            - {{ toJson . }}
            {{- end }}
          readinessProbe: {tcpSocket: {port: 9092}, periodSeconds: 2}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: made, mountPath: /settings/server.properties, subPath: server.properties}
            - {name: tmp, mountPath: /tmp}
            {{- range .Values.broker.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
        - name: jmx-exporter
          image: lab/kafka:4.4.0
          # The exporter is an agent, so it needs a program that waits. keytool waits for its input.
          command: [bash, -c, "trap exit TERM; sleep infinity | java $OPTIONS sun.security.tools.keytool.Main -printcert & wait"]
          env: [{name: OPTIONS, value: "-XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Xmx48m -javaagent:/exporter/exporter.jar=5556:/exporter/exporter.yml"}]
          securityContext: {{ $locked }}
          volumeMounts: [{name: exporter, mountPath: /exporter}]
      volumes:
        - {name: made, emptyDir: {}}
        - {name: tmp, emptyDir: {}}
        - {name: scripts, configMap: {name: kafka}}
        - {name: exporter, configMap: {name: exporter}}
        {{- range .Values.broker.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
  volumeClaimTemplates: [{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 8Gi}}}}]
