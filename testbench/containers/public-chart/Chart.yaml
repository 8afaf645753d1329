apiVersion: v2
name: kafka
description: Three brokers of Kafka 3.9 with SASL, and with the traits of public charts such as Bitnami's
version: 1.0.0
