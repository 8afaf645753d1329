package main

import (
	"context"

	kafka "github.com/segmentio/kafka-go"
)

func use(ctx context.Context, it attempt) error {
	dialer := &kafka.Dialer{Timeout: within}
	if it.login == "mtls" {
		dialer.TLS = loadCertificates()
	} else if it.login != "none" {
		if err := addLogin(dialer, it.login); err != nil {
			return err
		}
	}
	brokers := []string{it.address}
	writer := kafka.NewWriter(kafka.WriterConfig{Brokers: brokers, Topic: topic, Dialer: dialer, BatchSize: 1})
	if err := writer.WriteMessages(ctx, kafka.Message{Value: []byte(it.group)}); err != nil {
		return err
	}
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: brokers, Topic: topic, Dialer: dialer, GroupID: it.group, MinBytes: 1, MaxBytes: 1 << 20})
	for {
		message, err := reader.FetchMessage(ctx)
		if err != nil {
			return err
		}
		if string(message.Value) == it.group {
			return reader.CommitMessages(ctx, message)
		}
	}
}
