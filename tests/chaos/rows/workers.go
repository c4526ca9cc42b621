// workers URL SUBJECT COUNT TOKEN_FILE: workers with nats.go and its default options, for jobs.js.
//
// A job is "NUMBER MILLISECONDS". Each line of the output has the number of a worker, an event and its arguments.
package main

import (
	"fmt"
	"log"
	"os"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"
)

func work(worker int, client *nats.Conn, job *nats.Msg) {
	var number, ms int
	fmt.Sscan(string(job.Data), &number, &ms)
	fmt.Println(worker, "begun", number)
	time.Sleep(time.Duration(ms) * time.Millisecond)

	// nats.go keeps a response while it reconnects. It loses one that it writes to a connection that is just ending.
	at, reconnects, wasConnected := time.Now(), client.Stats().Reconnects, client.IsConnected()
	job.Respond(job.Data)
	isUnconfirmed := client.FlushTimeout(time.Minute) != nil || (wasConnected && client.Stats().Reconnects != reconnects)
	fmt.Println(worker, "done", number, at.UnixMilli(), isUnconfirmed)
}

func start(worker int) {
	up := func(client *nats.Conn) {
		if client.FlushTimeout(time.Minute) == nil {
			fmt.Println(worker, "up", client.ConnectedServerName())
		}
	}
	isExpired := false // one goroutine calls all handlers
	failed := func(_ *nats.Conn, _ *nats.Subscription, err error) { isExpired = err == nats.ErrAuthExpired }
	down := func(*nats.Conn, error) {
		fmt.Println(worker, "down", isExpired)
		isExpired = false
	}
	token := func() string {
		text, _ := os.ReadFile(os.Args[4])
		return string(text)
	}
	connect := func() (*nats.Conn, error) {
		return nats.Connect(os.Args[1], nats.TokenHandler(token), nats.CustomInboxPrefix("_REPLY.shop"),
			nats.ReconnectHandler(up), nats.DisconnectErrHandler(down), nats.ErrorHandler(failed))
	}
	client, err := connect()
	for ; err != nil; client, err = connect() { // the default timeout of 2 s is short on a busy machine
		log.Print(err)
		time.Sleep(time.Second)
	}
	client.QueueSubscribe(os.Args[2], "workers", func(job *nats.Msg) { go work(worker, client, job) })
	up(client)
}

func main() {
	count, _ := strconv.Atoi(os.Args[3])
	for worker := 0; worker < count; worker++ {
		start(worker)
	}
	select {}
}
