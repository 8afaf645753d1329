// Commits a transaction with one message twice a second, under each of two transactional ids: BOOTSTRAP TOPIC.
package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func commit(client *kgo.Client, partition int32) error {
	limited, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if err := client.BeginTransaction(); err != nil {
		return err
	}
	record := &kgo.Record{Topic: os.Args[2], Partition: partition, Value: []byte("payment")}
	if err := client.ProduceSync(limited, record).FirstErr(); err != nil {
		return err
	}
	return client.EndTransaction(limited, kgo.TryCommit)
}

func main() {
	for round := int32(0); ; round++ {
		// A new client each time, as a job has one. It asks the brokers for their versions again.
		client, err := kgo.NewClient(
			kgo.SeedBrokers(strings.Split(os.Args[1], ",")...),
			kgo.TransactionalID([]string{"a", "b"}[round/2%2]),
			kgo.RecordPartitioner(kgo.ManualPartitioner()),
		)
		if err == nil {
			err = commit(client, round%2)
			client.Close()
		}
		if err == nil {
			fmt.Println("committed")
		} else {
			fmt.Println("failed", err)
		}
		time.Sleep(250 * time.Millisecond)
	}
}
