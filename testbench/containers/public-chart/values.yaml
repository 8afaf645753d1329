image: {registry: "", repository: lab/kafka, tag: 3.9.2}
# The passwords for PLAIN. The brokers log in as `kafka`.
users: {kafka: kafka-secret, alice: alice-secret}
settings: log.retention.hours=168
broker:
  replicaCount: 3
  command: [kafka-server-start.sh, /settings/server.properties]
  args: []
  extraEnvVars: []
  extraVolumes: []
  extraVolumeMounts: []
zookeeper: {enabled: true}
externalZookeeper: {servers: []}
extraDeploy: []
