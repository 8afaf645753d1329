# The two usual alerts on Kafka's controller, in a form that is right before, during and after a migration.
#
# One job must scrape the brokers and the controllers: write its name in the place of "kafka". docs/reference/monitoring.md explains why.

groups:
  - name: kafka-controller
    rules:
      # Without the second part it would be silent if no controller answers, because a broker in KRaft mode lacks this metric.
      - alert: KafkaNoActiveController
        expr: |
          sum by (job) (kafka_controller_kafkacontroller_activecontrollercount{job="kafka"}) != 1
          or
          group by (job) (up{job="kafka"}) unless on (job) kafka_controller_kafkacontroller_activecontrollercount{job="kafka"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The Kafka cluster does not have exactly one active controller.

      # Every KRaft controller reports the same number, so a sum would count each partition three times.
      - alert: KafkaOfflinePartitions
        expr: max by (job) (kafka_controller_kafkacontroller_offlinepartitionscount{job="kafka"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The Kafka cluster has partitions without a leader.
