apiVersion: v2
name: kafka
description: Three brokers of Kafka 3.9 that are configured by variables, as in the charts of Confluent's images
version: 1.0.0
