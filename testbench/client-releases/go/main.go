// What the programs for Go's clients share. The README in the folder above says what they do.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"os"
	"strings"
	"time"
)

const (
	topic    = "releases"
	user     = "client"
	password = "client-secret"
	within   = 30 * time.Second
)

type attempt struct{ group, login, address string }

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func loadCertificates() *tls.Config {
	authorities := x509.NewCertPool()
	authorities.AppendCertsFromPEM(must(os.ReadFile("certificate.pem")))
	own := must(tls.LoadX509KeyPair("certificate.pem", "key.pem"))
	return &tls.Config{RootCAs: authorities, Certificates: []tls.Certificate{own}, ServerName: "localhost"}
}

func report(it attempt) {
	result := make(chan error, 1)
	go func() { result <- use(context.Background(), it) }()
	select {
	case err := <-result:
		if err == nil {
			fmt.Println(it.group, "ok")
		} else {
			fmt.Println(it.group, strings.Join(strings.Fields(err.Error()), " "))
		}
	case <-time.After(within):
		fmt.Println(it.group, "timed out")
	}
}

func main() {
	for _, argument := range os.Args[1:] {
		parts := strings.Split(argument, ",")
		go report(attempt{parts[0], parts[1], parts[2]})
	}
	must(io.ReadAll(os.Stdin))
}
