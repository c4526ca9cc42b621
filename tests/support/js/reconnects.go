// Connects 30 clients of nats.go with default options to the URL in its argument. Prints how many are connected.
package main

import (
	"fmt"
	"os"
	"time"

	"github.com/nats-io/nats.go"
)

func main() {
	var clients []*nats.Conn
	for len(clients) < 30 {
		if client, err := nats.Connect(os.Args[1]); err == nil {
			clients = append(clients, client)
		}
	}
	for range time.Tick(200 * time.Millisecond) {
		count := map[nats.Status]int{}
		for _, client := range clients {
			count[client.Status()]++
		}
		fmt.Println("connected", count[nats.CONNECTED], "closed", count[nats.CLOSED])
	}
}
