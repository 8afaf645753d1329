package main

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

func use(ctx context.Context, it attempt) error {
	options := []kgo.Opt{kgo.SeedBrokers(it.address), kgo.ConsumerGroup(it.group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit()}
	switch it.login {
	case "plain":
		options = append(options, kgo.SASL(plain.Auth{User: user, Pass: password}.AsMechanism()))
	case "scram":
		options = append(options, kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism()))
	case "mtls":
		options = append(options, kgo.DialTLSConfig(loadCertificates()))
	}
	client := must(kgo.NewClient(options...))
	if err := client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte(it.group)}).FirstErr(); err != nil {
		return err
	}
	for {
		fetches := client.PollFetches(ctx)
		if errors := fetches.Errors(); len(errors) > 0 {
			return errors[0].Err
		}
		for _, record := range fetches.Records() {
			if string(record.Value) == it.group {
				return client.CommitRecords(ctx, record)
			}
		}
	}
}
