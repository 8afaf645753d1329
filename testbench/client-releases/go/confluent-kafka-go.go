package main

import (
	"context"

	"github.com/confluentinc/confluent-kafka-go/v2/kafka"
)

func configure(it attempt) *kafka.ConfigMap {
	config := kafka.ConfigMap{"bootstrap.servers": it.address, "group.id": it.group, "auto.offset.reset": "earliest", "enable.auto.commit": false}
	if it.login == "mtls" {
		config["security.protocol"] = "SSL"
		config["ssl.ca.location"] = "certificate.pem"
		config["ssl.certificate.location"] = "certificate.pem"
		config["ssl.key.location"] = "key.pem"
	} else if it.login != "none" {
		config["security.protocol"] = "SASL_PLAINTEXT"
		config["sasl.mechanisms"] = map[string]string{"plain": "PLAIN", "scram": "SCRAM-SHA-512"}[it.login]
		config["sasl.username"] = user
		config["sasl.password"] = password
	}
	return &config
}

func use(_ context.Context, it attempt) error {
	name := topic
	producer := must(kafka.NewProducer(configure(it)))
	if err := producer.Produce(&kafka.Message{TopicPartition: kafka.TopicPartition{Topic: &name}, Value: []byte(it.group)}, nil); err != nil {
		return err
	}
	switch event := (<-producer.Events()).(type) {
	case kafka.Error:
		return event
	case *kafka.Message:
		if event.TopicPartition.Error != nil {
			return event.TopicPartition.Error
		}
	}
	consumer := must(kafka.NewConsumer(configure(it)))
	if err := consumer.Subscribe(topic, nil); err != nil {
		return err
	}
	for {
		message, err := consumer.ReadMessage(within)
		if err != nil {
			return err
		}
		if string(message.Value) == it.group {
			_, err = consumer.CommitMessage(message)
			return err
		}
	}
}
