# The names that the usual rules of Prometheus' JMX exporter give to the controller's gauges.
lowercaseOutputName: true
whitelistObjectNames: ["kafka.controller:type=KafkaController,*"]
rules:
  - {pattern: 'kafka.(\w+)<type=(.+), name=(.+)><>Value', name: kafka_$1_$2_$3}
