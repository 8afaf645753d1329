package main

import (
	"errors"

	kafka "github.com/segmentio/kafka-go"
)

func addLogin(*kafka.Dialer, string) error {
	return errors.New("this release has no SASL")
}
