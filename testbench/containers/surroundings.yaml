# ZooKeeper, and a pod for clients.
{apiVersion: v1, kind: Service, metadata: {name: zookeeper}, spec: {selector: {app: zookeeper}, ports: [{port: 2181}]}}
---
apiVersion: v1
kind: Pod
metadata: {name: zookeeper, labels: {app: zookeeper}}
spec:
  securityContext: {runAsNonRoot: true, runAsUser: 1001, seccompProfile: {type: RuntimeDefault}}
  terminationGracePeriodSeconds: 1
  containers:
    - name: zookeeper
      image: lab/kafka:3.9.2
      command: [kafka-run-class.sh, org.apache.zookeeper.server.ZooKeeperServerMain, "2181", /tmp/data, "2000"]
      env: [{name: KAFKA_OPTS, value: -Dzookeeper.admin.enableServer=false}]
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      readinessProbe: {tcpSocket: {port: 2181}, periodSeconds: 1}
---
apiVersion: v1
kind: Pod
metadata: {name: client}
spec:
  securityContext: {runAsNonRoot: true, runAsUser: 1001, seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: client
      image: lab/kafka:3.9.2
      command: [sleep, infinity]
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
