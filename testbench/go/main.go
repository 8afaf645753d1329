// One use of a Kafka cluster by one of Go's clients: LIBRARY ACTION BOOTSTRAP [TOPIC..].
//
// It prints `TOPIC ok`, or `TOPIC` and the error, for each topic. `testbench/python/clients.py` does the same with Python's clients.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/Shopify/sarama"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const within = 8 * time.Second

// As long as franz-go retries by default.
const retriedFor = 30 * time.Second

type action func(topic string) error

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func withSarama(name string, brokers []string, version string) action {
	config := sarama.NewConfig()
	config.Version = must(sarama.ParseKafkaVersion(version))
	config.Producer.Return.Successes = true
	config.Producer.Partitioner = sarama.NewManualPartitioner
	if name == "use" {
		return func(topic string) error { return useSarama(brokers, config, topic) }
	}
	admin := must(sarama.NewClusterAdmin(brokers, config))
	return map[string]action{
		"create": func(topic string) error {
			return admin.CreateTopic(topic, &sarama.TopicDetail{NumPartitions: 1, ReplicationFactor: 1}, false)
		},
		"grow":   func(topic string) error { return admin.CreatePartitions(topic, 2, nil, false) },
		"delete": admin.DeleteTopic,
	}[name]
}

func useSarama(brokers []string, config *sarama.Config, topic string) error {
	producer, err := sarama.NewSyncProducer(brokers, config)
	if err != nil {
		return err
	}
	if _, _, err = producer.SendMessage(&sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder("client")}); err != nil {
		return err
	}
	partition, err := must(sarama.NewConsumer(brokers, config)).ConsumePartition(topic, 0, sarama.OffsetOldest)
	if err != nil {
		return err
	}
	select {
	case <-partition.Messages():
	case <-time.After(within):
		return errors.New("no message")
	}
	if config.Version.IsAtLeast(sarama.V1_0_0_0) {
		_, err = must(sarama.NewClusterAdmin(brokers, config)).ListTopics()
	}
	return err
}

func withFranzGo(name string, brokers []string) action {
	client := must(kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.RecordPartitioner(kgo.ManualPartitioner())))
	return func(topic string) error {
		ctx, cancel := context.WithTimeout(context.Background(), retriedFor)
		defer cancel()
		var code int16
		switch name {
		case "use":
			if err := client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte("client")}).FirstErr(); err != nil {
				return err
			}
			client.AddConsumeTopics(topic)
			return client.PollFetches(ctx).Err()
		case "create":
			request := kmsg.NewPtrCreateTopicsRequest()
			request.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: topic, NumPartitions: 1, ReplicationFactor: 1}}
			response, err := request.RequestWith(ctx, client)
			if err != nil {
				return err
			}
			code = response.Topics[0].ErrorCode
		case "grow":
			request := kmsg.NewPtrCreatePartitionsRequest()
			request.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: topic, Count: 2}}
			response, err := request.RequestWith(ctx, client)
			if err != nil {
				return err
			}
			code = response.Topics[0].ErrorCode
		case "delete":
			request := kmsg.NewPtrDeleteTopicsRequest()
			request.TopicNames = []string{topic}
			request.Topics = []kmsg.DeleteTopicsRequestTopic{{Topic: &topic}}
			response, err := request.RequestWith(ctx, client)
			if err != nil {
				return err
			}
			code = response.Topics[0].ErrorCode
		default:
			panic(name)
		}
		return kerr.ErrorForCode(code)
	}
}

func main() {
	library, version, _ := strings.Cut(os.Args[1], "@")
	name, brokers := os.Args[2], strings.Split(os.Args[3], ",")
	var act action
	if library == "sarama" {
		act = withSarama(name, brokers, version)
	} else {
		act = withFranzGo(name, brokers)
	}
	for _, topic := range os.Args[4:] {
		if err := act(topic); err != nil {
			fmt.Println(topic, err)
		} else {
			fmt.Println(topic, "ok")
		}
	}
}
