package main

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/contrib/pebblestate"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/typed"
)

// main is one process of a cluster, with the flags and routes of ../service. It runs until its
// standard input is closed. It is built in the module contrib/pebblestate.
func main() {
	options := node.Options{State: pebblestate.New(), ElectionTimeout: 300 * time.Millisecond}
	config := service.Flags(flag.CommandLine, service.Config{Name: "compat", Node: options})
	peers := flag.String("peers", "", "the seeds, as id=address with commas")
	flag.Parse()
	config.Authorize = func(*http.Request) error { return nil } // the test sends no password
	for peer := range strings.SplitSeq(*peers, ",") {
		_, addr, _ := strings.Cut(peer, "=")
		config.Autopilot.Seeds = append(config.Autopilot.Seeds, addr)
	}
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		stop()
	}()
	if err := service.RunCluster(ctx, config, app, routes); err != nil {
		log.Fatal(err)
	}
}

func routes(c *cluster.Cluster, mux *http.ServeMux) {
	mux.HandleFunc("PUT /group", func(w http.ResponseWriter, r *http.Request) {
		service.Reply(w, "created", c.Create(r.Context(), r.FormValue("group")))
	})
	mux.HandleFunc("DELETE /group", func(w http.ResponseWriter, r *http.Request) {
		service.Reply(w, "deleted", c.Delete(r.Context(), r.FormValue("group")))
	})
	// The "session" is just a random prefix for the client's idempotency keys.
	mux.HandleFunc("POST /session", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, rand.Text())
	})
	mux.HandleFunc("POST /counters/{name}", func(w http.ResponseWriter, r *http.Request) {
		got, err := increment.Do(r.Context(), c.Group(r.FormValue("group")),
			incrementOf(r.PathValue("name")), typed.Key(r.FormValue("session")+r.FormValue("number")))
		reply(w, got, err)
	})
	mux.HandleFunc("GET /counters/{name}", func(w http.ResponseWriter, r *http.Request) {
		got, err := read.Do(r.Context(), c.Group(r.FormValue("group")), r.PathValue("name"))
		reply(w, got, err)
	})
}

func reply(w http.ResponseWriter, r Reading, err error) {
	switch {
	case err == nil:
		fmt.Fprintln(w, r.Count, r.Index, r.Total)
	case raft.OutcomeOf(err) == raft.NotAppended:
		http.Error(w, "NOT APPENDED: "+err.Error(), http.StatusServiceUnavailable)
	default:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	}
}
