// Follows a message history with nats.go, and resumes it after each interruption. See ../README.md.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"math/rand"
	"os"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
)

const (
	controlSubject = "$SYS.CATCH_UP"
	idPrefix       = "$SYS.CATCH_UP." // of a reply subject
	backoffMax     = 30 * time.Second
)

// fetchToken runs before each connection. Ask your backend or identity provider here.
func fetchToken() (string, error) {
	token, err := os.ReadFile(os.Args[1])
	return strings.TrimSpace(string(token)), err
}

func onMessage(subject string, payload []byte) {
	fmt.Printf("%s %s\n", subject, payload)
}

// onGap means that messages may be missing, and that the next ones may repeat earlier ones. Reload your state here.
func onGap() {
	fmt.Println("gap")
}

type follower struct {
	subject string
	lastID  string
	backoff time.Duration
}

// readConnection handles the messages of one connection to any of the nodes, and returns why it has ended.
func (f *follower) readConnection(nodes string) error {
	token, err := fetchToken()
	if err != nil {
		return err
	}
	// An automatic reconnect would subscribe with the old id, and so repeat messages. The PINGs detect a hung node.
	conn, err := nats.Connect(nodes, nats.Token(token), nats.NoReconnect(), nats.PingInterval(5*time.Second))
	if err != nil {
		return err
	}
	defer conn.Close()
	start := "ALL"
	if f.lastID != "" {
		start = "AFTER." + f.lastID
	}
	subscription, err := conn.SubscribeSync("$SYS.READ." + start + "." + f.subject)
	if err != nil {
		return err
	}

	for {
		message, err := subscription.NextMsgWithContext(context.Background())
		if err != nil {
			return err
		}
		// The library drops messages if the application is too slow. Resume before an id skips them.
		if dropped, err := subscription.Dropped(); err != nil {
			return err
		} else if dropped > 0 {
			return nats.ErrSlowConsumer
		}
		switch text := string(message.Data); {
		case message.Subject != controlSubject:
			onMessage(message.Subject, message.Data)
		case text == "gap":
			onGap()
		case text == "live":
			log.Print("live at ", conn.ConnectedUrl())
			f.backoff = time.Second
		case strings.HasPrefix(text, "refused Permissions"):
			log.Fatal(text)
		case strings.HasPrefix(text, "refused"): // for example a limit, which another node may not have reached
			return errors.New(text)
		}
		if strings.HasPrefix(message.Reply, idPrefix) { // control messages have ids, too
			f.lastID = strings.TrimPrefix(message.Reply, idPrefix)
		}
	}
}

func main() {
	if len(os.Args) < 4 {
		log.Fatal("usage: follow TOKEN_FILE SUBJECT URL...")
	}
	f := follower{subject: os.Args[2], backoff: time.Second}
	random := rand.New(rand.NewSource(time.Now().UnixNano()))
	for {
		log.Print("disconnected: ", f.readConnection(strings.Join(os.Args[3:], ",")))
		// Jitter, so that a node's clients do not all return at once.
		time.Sleep(time.Duration(random.Int63n(int64(f.backoff))))
		if f.backoff *= 2; f.backoff > backoffMax {
			f.backoff = backoffMax
		}
	}
}
