// Follows a message history over HTTP, and resumes it after each interruption. See ../README.md.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"math/rand"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"
)

const (
	readTimeout = 45 * time.Second // a node sends a heartbeat at least every 30 seconds
	backoffMax  = 30 * time.Second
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

// timeoutConn limits each read. Client.Timeout would limit the whole stream instead.
type timeoutConn struct{ net.Conn }

func (c timeoutConn) Read(buffer []byte) (int, error) {
	c.SetReadDeadline(time.Now().Add(readTimeout))
	return c.Conn.Read(buffer)
}

var client = &http.Client{Transport: &http.Transport{
	DisableKeepAlives: true,
	DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := (&net.Dialer{Timeout: readTimeout}).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return timeoutConn{conn}, nil
	},
}}

type follower struct {
	subject string
	lastID  string
	backoff time.Duration
}

// readStream handles the events of one connection, and returns why it has ended.
func (f *follower) readStream(node string) error {
	token, err := fetchToken()
	if err != nil {
		return err
	}
	request, err := http.NewRequest("GET", node+"/subscribe?subject="+url.QueryEscape(f.subject), nil)
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+token)
	if f.lastID != "" {
		request.Header.Set("Last-Event-ID", f.lastID)
	}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode == 400 || response.StatusCode == 403 { // the subject is invalid or not permitted
		log.Fatal("refused: ", response.Status)
	}
	if response.StatusCode != 200 {
		return errors.New(response.Status)
	}

	decoder := json.NewDecoder(response.Body)
	for {
		var event struct {
			Event, ID, Subject, Data string
			Base64                   []byte // replaces Data if the payload is not UTF-8
		}
		if err := decoder.Decode(&event); err != nil {
			return err
		}
		switch event.Event {
		case "":
			onMessage(event.Subject, append(event.Base64, event.Data...))
		case "gap":
			onGap()
		case "live":
			log.Print("live at ", node)
			f.backoff = time.Second
		}
		if event.ID != "" { // control events have ids, too
			f.lastID = event.ID
		}
	}
}

func main() {
	if len(os.Args) < 4 {
		log.Fatal("usage: follow TOKEN_FILE SUBJECT URL...")
	}
	f := follower{subject: os.Args[2], backoff: time.Second}
	nodes := os.Args[3:]
	random := rand.New(rand.NewSource(time.Now().UnixNano()))
	for i := random.Intn(len(nodes)); ; i++ {
		log.Print("disconnected: ", f.readStream(nodes[i%len(nodes)]))
		// Jitter, so that a node's clients do not all return at once.
		time.Sleep(time.Duration(random.Int63n(int64(f.backoff))))
		if f.backoff *= 2; f.backoff > backoffMax {
			f.backoff = backoffMax
		}
	}
}
