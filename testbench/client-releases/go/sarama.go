package main

import (
	"context"
	"os"

	"github.com/IBM/sarama"
	"github.com/xdg-go/scram"
)

// sarama leaves SCRAM to the application. Its own example uses this library.
type scramLogin struct{ *scram.ClientConversation }

func (it *scramLogin) Begin(user, password, identity string) error {
	it.ClientConversation = must(scram.SHA512.NewClient(user, password, identity)).NewConversation()
	return nil
}

type reader struct {
	wanted string
	found  context.CancelFunc
}

func (reader) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (reader) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (it reader) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		if string(message.Value) == it.wanted {
			session.MarkMessage(message, "")
			it.found()
			break
		}
	}
	return nil
}

func use(ctx context.Context, it attempt) error {
	config := sarama.NewConfig()
	if version := os.Getenv("SET_TO"); version != "" {
		config.Version = must(sarama.ParseKafkaVersion(version))
	}
	config.Producer.Return.Successes = true
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Net.SASL.Enable = it.login == "plain" || it.login == "scram"
	config.Net.SASL.User = user
	config.Net.SASL.Password = password
	if it.login == "scram" {
		config.Net.SASL.Mechanism = sarama.SASLTypeSCRAMSHA512
		config.Net.SASL.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &scramLogin{} }
	}
	if it.login == "mtls" {
		config.Net.TLS.Enable = true
		config.Net.TLS.Config = loadCertificates()
	}
	producer, err := sarama.NewSyncProducer([]string{it.address}, config)
	if err != nil {
		return err
	}
	if _, _, err = producer.SendMessage(&sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder(it.group)}); err != nil {
		return err
	}
	group, err := sarama.NewConsumerGroup([]string{it.address}, it.group, config)
	if err != nil {
		return err
	}
	// The end of the session commits.
	ctx, found := context.WithCancel(ctx)
	defer found()
	return group.Consume(ctx, []string{topic}, reader{it.group, found})
}
