{{- if not (or .Values.zookeeper.enabled .Values.externalZookeeper.servers) }}{{ fail "name a ZooKeeper" }}{{ end }}
apiVersion: v1
kind: Service
metadata: {name: kafka, namespace: {{ .Release.Namespace }}}
spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {role: serves-clients}}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: kafka, namespace: {{ .Release.Namespace }}}
spec: {podSelector: {matchLabels: {app: kafka}}, ingress: [{from: [{podSelector: {}}]}]}
---
apiVersion: v1
kind: Secret
metadata: {name: users, namespace: {{ .Release.Namespace }}}
stringData:
  own: {{ .Values.interBrokerPassword }}
  users: '{{ range $name, $password := .Values.users }} user_{{ $name }}="{{ $password }}"{{ end }}'
---
apiVersion: v1
kind: ConfigMap
metadata: {name: kafka, namespace: {{ .Release.Namespace }}}
data:
  prepare.sh: |
    number=${HOSTNAME##*-} host=$HOSTNAME.kafka.streaming.svc.cluster.local
    module="org.apache.kafka.common.security.plain.PlainLoginModule required"
    cat >/made/server.properties <<END
    broker.id=$number
    broker.rack=zone-$((number % 3))
    zookeeper.connect={{ if .Values.zookeeper.enabled }}zookeeper:2181{{ else }}{{ join "," .Values.externalZookeeper.servers }}{{ end }}
    log.dirs=/data/logs
    listeners=INTERNAL://:9091,OPEN://:9092,CLIENT://:9094,EXTERNAL://:9095
    # Nothing opens the port on the node.
    advertised.listeners=INTERNAL://$host:9091,OPEN://$host:9092,CLIENT://$host:9094,EXTERNAL://$NODE:$((31090 + number))
    listener.security.protocol.map=INTERNAL:SASL_PLAINTEXT,OPEN:PLAINTEXT,CLIENT:SASL_PLAINTEXT,EXTERNAL:PLAINTEXT
    inter.broker.listener.name=INTERNAL
    sasl.enabled.mechanisms=PLAIN
    sasl.mechanism.inter.broker.protocol=PLAIN
    listener.name.internal.plain.sasl.jaas.config=$module username="kafka" password="$OWN_PASSWORD" user_kafka="$OWN_PASSWORD";
    listener.name.client.plain.sasl.jaas.config=$module $USERS;
    offsets.topic.num.partitions=3
    {{ .Values.settings }}
    END
{{- range .Values.extraDeploy }}
---
{{ tpl (toYaml .) $ }}
{{- end }}
