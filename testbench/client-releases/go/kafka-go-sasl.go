package main

import (
	kafka "github.com/segmentio/kafka-go"
	"github.com/segmentio/kafka-go/sasl/plain"
	"github.com/segmentio/kafka-go/sasl/scram"
)

func addLogin(dialer *kafka.Dialer, login string) error {
	if login == "plain" {
		dialer.SASLMechanism = plain.Mechanism{Username: user, Password: password}
	} else {
		dialer.SASLMechanism = must(scram.Mechanism(scram.SHA512, user, password))
	}
	return nil
}
