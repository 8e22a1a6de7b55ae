package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"time"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/typed"
)

var (
	peers         = flag.String("peers", "", "the voters")
	lastIsWitness = flag.Bool("last-is-witness", false, "the last of the voters is a witness")
	receiver      = flag.String("receiver", "", "the URL to which the leader delivers the feed")

	// self is this process's member. It is set before the first request is served.
	self *node.Node

	// configure lets another file set further options.
	configure = func(*node.Options) {}
)

// main is one member, with the flags and routes of ../service and some more. It runs until its standard input is closed.
func main() {
	config := service.Flags(flag.CommandLine, service.Config{Name: "compat", Node: node.Options{
		ElectionTimeout: 300 * time.Millisecond, Snapshot: node.SnapshotPolicy{Keep: 1, TrailingEntries: 16},
	}})
	flag.Parse()
	config.Authorize = func(*http.Request) error { return nil } // the test sends no password
	voters, err := raft.ParsePeers(*peers)
	if err != nil {
		log.Fatal(err)
	}
	if *lastIsWitness {
		voters[len(voters)-1].Priority = raft.Witness
	}
	config.Node.Peers = voters
	configure(&config.Node)
	if *receiver != "" {
		changes.Deliver("receiver", deliver)
	}

	ctx, stop := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		if flag.Arg(0) != "inspect" {
			stop()
		}
	}()
	if err := service.Run(ctx, config, app, routes); err != nil {
		log.Fatal(err)
	}
}

func deliver(ctx context.Context, _ string, events []typed.Event[Change]) error {
	body, err := json.Marshal(events)
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, *receiver, bytes.NewReader(body))
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return errors.New(response.Status)
	}
	return nil
}

func routes(n *node.Node, mux *http.ServeMux) {
	self = n
	mux.Handle("/", http.DefaultServeMux)
	// The "session" is just a random prefix for the client's idempotency keys.
	mux.HandleFunc("POST /session", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, rand.Text())
	})
	mux.HandleFunc("POST /counters/{name}", func(w http.ResponseWriter, r *http.Request) {
		got, err := increment.Do(r.Context(), n, Increment{r.PathValue("name"), 20 * time.Millisecond},
			typed.Key(r.FormValue("session")+r.FormValue("number")))
		reply(w, got, err)
	})
	mux.HandleFunc("GET /counters/{name}", func(w http.ResponseWriter, r *http.Request) {
		got, err := read.Do(r.Context(), n, r.PathValue("name"))
		reply(w, got, err)
	})
	mux.HandleFunc("GET /summary", func(w http.ResponseWriter, r *http.Request) {
		got, err := read.Do(r.Context(), n, "")
		service.Reply(w, got, err)
	})
	mux.HandleFunc("GET /events", func(w http.ResponseWriter, r *http.Request) {
		service.Events(w, r, changes, n, "")
	})
}

func reply(w http.ResponseWriter, r Reading, err error) {
	switch {
	case err == nil:
		fmt.Fprintf(w, "%d %d %x\n", r.Count, r.Index, r.Digest)
	case raft.OutcomeOf(err) == raft.NotAppended:
		http.Error(w, "NOT APPENDED: "+err.Error(), http.StatusServiceUnavailable)
	default:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	}
}
