image: {registry: "", repository: lab/kafka, tag: 3.9.2}
# The passwords for PLAIN. Each listener has users of its own.
interBrokerPassword: kafka-secret
users: {alice: alice-secret, bob: bob-secret}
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
