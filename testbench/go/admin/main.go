// Attempts of admin clients, for the scenario `unnoticed`.
//
//	admin CLIENT scram|mtls BOOTSTRAP_ADDRESSES TOPIC
//
// Each bootstrap address gets one attempt with a new client, and one line that begins with `ok`, `not-controller`,
// `no-controller`, `unavailable` or `failed`. `testbench/python/admin.py` and `testbench/javascript/admin.js` take the same arguments.
// The client `find-controller` prints the controller's address after `ok`.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/IBM/sarama"
	kafka "github.com/segmentio/kafka-go"
	kafkascram "github.com/segmentio/kafka-go/sasl/scram"
	"github.com/xdg-go/scram"
)

const (
	password = "users-secret"
	// A broker keeps trying to forward a request for a minute.
	patience = 90 * time.Second
	// The one host that the ACL of the user `scaler` names.
	scalersHost = "127.0.0.9"
)

type attempt struct {
	// It is nil for SCRAM.
	certificates *tls.Config
	bootstrap    string
	topic        string
}

type scramLogin struct{ *scram.ClientConversation }

func (l *scramLogin) Begin(user, password, identity string) error {
	client, err := scram.SHA512.NewClient(user, password, identity)
	if err == nil {
		l.ClientConversation = client.NewConversation()
	}
	return err
}

func (a attempt) configureSarama(user string) *sarama.Config {
	config := sarama.NewConfig()
	config.Version = sarama.V2_7_0_0
	config.Metadata.Retry.Max = 0
	config.Metadata.Full = false
	config.Admin.Retry.Max = 1
	config.Net.ReadTimeout = patience
	if a.certificates != nil {
		config.Net.TLS.Enable = true
		config.Net.TLS.Config = a.certificates
		return config
	}
	config.Net.SASL.Enable = true
	config.Net.SASL.Mechanism = sarama.SASLTypeSCRAMSHA512
	config.Net.SASL.User = user
	config.Net.SASL.Password = password
	config.Net.SASL.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &scramLogin{} }
	return config
}

// createOnce sends one request to the controller that a new client has learned, and never a second one.
func (a attempt) createOnce(describe func([]*sarama.Broker) *sarama.TopicDetail) error {
	client, err := sarama.NewClient([]string{a.bootstrap}, a.configureSarama("worker"))
	if err != nil {
		return err
	}
	defer client.Close()
	controller, err := client.Controller()
	if err != nil {
		return err
	}
	return a.sendCreation(controller, describe(client.Brokers()), false)
}

// connect logs in at the bootstrap address, and at no other.
func (a attempt) connect() (*sarama.Broker, error) {
	node := sarama.NewBroker(a.bootstrap)
	if err := node.Open(a.configureSarama("worker")); err != nil {
		return nil, err
	}
	_, err := node.Connected()
	return node, err
}

func (a attempt) findController() (string, error) {
	node, err := a.connect()
	if err != nil {
		return "", err
	}
	defer node.Close()
	answer, err := node.GetMetadata(sarama.NewMetadataRequest(sarama.V2_7_0_0, []string{a.topic}))
	if err != nil {
		return "", err
	}
	for _, listed := range answer.Brokers {
		if listed.ID() == answer.ControllerID {
			return listed.Addr(), nil
		}
	}
	return "", sarama.ErrControllerNotAvailable
}

// plan takes the bootstrap address for the controller's, and only asks whether the topic could be created.
func (a attempt) plan() error {
	controller, err := a.connect()
	if err != nil {
		return err
	}
	defer controller.Close()
	return a.sendCreation(controller, onePartition(nil), true)
}

func (a attempt) sendCreation(controller *sarama.Broker, detail *sarama.TopicDetail, isDryRun bool) error {
	answer, err := controller.CreateTopics(&sarama.CreateTopicsRequest{
		Version:      3,
		TopicDetails: map[string]*sarama.TopicDetail{a.topic: detail},
		Timeout:      patience,
		ValidateOnly: isDryRun,
	})
	if err != nil {
		return err
	}
	result, isAnswered := answer.TopicErrors[a.topic]
	if !isAnswered {
		return errors.New("the answer lacks the topic")
	}
	if result.Err != sarama.ErrNoError {
		return result.Err
	}
	return nil
}

func onePartition([]*sarama.Broker) *sarama.TopicDetail {
	return &sarama.TopicDetail{NumPartitions: 1, ReplicationFactor: 1}
}

func partitionOnEach(nodes []*sarama.Broker) *sarama.TopicDetail {
	replicas := map[int32][]int32{}
	for partition, node := range nodes {
		replicas[int32(partition)] = []int32{node.ID()}
	}
	return &sarama.TopicDetail{NumPartitions: -1, ReplicationFactor: -1, ReplicaAssignment: replicas}
}

// describeAsScaler does what KEDA does at the start of each poll. sarama sends this request to the controller.
func (a attempt) describeAsScaler() error {
	config := a.configureSarama("scaler")
	config.Net.LocalAddr = &net.TCPAddr{IP: net.ParseIP(scalersHost)}
	admin, err := sarama.NewClusterAdmin([]string{a.bootstrap}, config)
	if err != nil {
		return err
	}
	defer admin.Close()
	topics, err := admin.DescribeTopics([]string{"orders"})
	if err != nil {
		return err
	}
	if len(topics) != 1 {
		return errors.New("the answer lacks the topic")
	}
	if topics[0].Err != sarama.ErrNoError {
		return topics[0].Err
	}
	return nil
}

// logInAsRubyKafka uses version 0 of SaslHandshake. ruby-kafka does that at the first listed node, which may be any.
func (a attempt) logInAsRubyKafka() error {
	config := a.configureSarama("worker")
	config.Net.SASL.Version = sarama.SASLHandshakeV0
	config.ApiVersionsRequest = false
	client, err := sarama.NewClient([]string{a.bootstrap}, config)
	if err != nil {
		return err
	}
	defer client.Close()
	if _, err := client.Controller(); err != nil {
		return err
	}
	for _, listed := range client.Brokers() {
		node, err := client.Broker(listed.ID())
		if err != nil {
			return err
		}
		if _, err := node.ListGroups(&sarama.ListGroupsRequest{}); err != nil {
			return err
		}
	}
	return nil
}

func (a attempt) createWithKafkaGo() error {
	transport := &kafka.Transport{Dial: new(net.Dialer).DialContext, DialTimeout: patience, TLS: a.certificates}
	defer transport.CloseIdleConnections()
	if a.certificates == nil {
		mechanism, err := kafkascram.Mechanism(kafkascram.SHA512, "worker", password)
		if err != nil {
			return err
		}
		transport.SASL = mechanism
	}
	client := kafka.Client{Addr: kafka.TCP(a.bootstrap), Transport: transport, Timeout: patience}
	topic := kafka.TopicConfig{Topic: a.topic, NumPartitions: 1, ReplicationFactor: 1}
	answer, err := client.CreateTopics(context.Background(), &kafka.CreateTopicsRequest{Topics: []kafka.TopicConfig{topic}})
	if err != nil {
		return err
	}
	return answer.Errors[a.topic]
}

var clients = map[string]func(attempt) error{
	"terraform":      func(a attempt) error { return a.createOnce(onePartition) },
	"terraform-plan": attempt.plan,
	"canary":         func(a attempt) error { return a.createOnce(partitionOnEach) },
	"scaler":         attempt.describeAsScaler,
	"old-login":      attempt.logInAsRubyKafka,
	"kafka-go":       attempt.createWithKafkaGo,
}

// isUnavailable tells whether any broker can cause this error while it stops or starts.
func isUnavailable(err error) bool {
	causes := []error{io.EOF, io.ErrUnexpectedEOF, syscall.ECONNREFUSED, syscall.ECONNRESET, syscall.EPIPE, sarama.ErrNotConnected}
	return slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

func describeEnd(err error) string {
	reason := strings.Join(strings.Fields(fmt.Sprint(err)), " ")
	switch {
	case err == nil:
		return "ok"
	case errors.Is(err, sarama.ErrNotController):
		return "not-controller " + reason
	case errors.Is(err, sarama.ErrControllerNotAvailable):
		return "no-controller " + reason
	case isUnavailable(err):
		return "unavailable " + reason
	default:
		return "failed " + reason
	}
}

func loadCertificates() (*tls.Config, error) {
	own, err := tls.LoadX509KeyPair("client.crt", "client.key")
	if err != nil {
		return nil, err
	}
	authority, err := os.ReadFile("ca.pem")
	if err != nil {
		return nil, err
	}
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM(authority)
	return &tls.Config{Certificates: []tls.Certificate{own}, RootCAs: trusted, ServerName: "localhost"}, nil
}

func main() {
	client, login, bootstraps, topic := os.Args[1], os.Args[2], os.Args[3], os.Args[4]
	var certificates *tls.Config
	if login == "mtls" {
		var err error
		if certificates, err = loadCertificates(); err != nil {
			panic(err)
		}
	}
	for number, bootstrap := range strings.Split(bootstraps, ",") {
		a := attempt{certificates, bootstrap, fmt.Sprintf("%s-%d", topic, number)}
		if client == "find-controller" {
			address, err := a.findController()
			fmt.Println(describeEnd(err), address)
		} else {
			fmt.Println(describeEnd(clients[client](a)))
		}
	}
}
