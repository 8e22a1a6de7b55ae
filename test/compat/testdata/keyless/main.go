// This is the shortest kind of typed service: it chooses no mode, and its routes pass no keys. It takes the flags of ../service,
// and runs until its standard input is closed.
package main

import (
	"context"
	"errors"
	"flag"
	"io"
	"log"
	"maps"
	"net/http"
	"os"
	"time"

	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/typed"
)

type ledger struct {
	// Counts says how often each write was applied.
	Counts typed.Map[string, int]
	// Indexes has the entry that has last applied each write.
	Indexes typed.Map[string, raft.Index]
	// Slips counts the failed commands that were not rolled back.
	Slips int
}

type reading struct {
	Counts  map[string]int
	Indexes map[string]raft.Index
	Slips   int
}

func (l *ledger) count(e raft.Entry, write string) (int, error) {
	n, _ := l.Counts.Get(write)
	l.Counts.Set(write, n+1)
	l.Indexes.Set(write, e.Index)
	return n + 1, nil
}

func (l *ledger) slip(raft.Entry, struct{}) (int, error) {
	l.Slips++
	return 0, errors.New("it has slipped")
}

func (l *ledger) read(struct{}) (reading, error) {
	return reading{maps.Collect(l.Counts.All()), maps.Collect(l.Indexes.All()), l.Slips}, nil
}

func main() {
	config := service.Flags(flag.CommandLine, service.Config{Name: "compat", Node: node.Options{ElectionTimeout: 300 * time.Millisecond}})
	peers := flag.String("peers", "", "the voters, or a cluster's seeds")
	manyGroups := flag.Bool("many-groups", false, "run a cluster")
	flag.Parse()
	config.Authorize = func(*http.Request) error { return nil } // the test sends no password
	voters, err := raft.ParsePeers(*peers)
	if err != nil {
		log.Fatal(err)
	}

	app := typed.New[ledger]()
	count, slip := typed.Command(app, "count", (*ledger).count), typed.Command(app, "slip", (*ledger).slip)
	read := typed.Query(app, "read", (*ledger).read)
	routes := func(group func() typed.Target, mux *http.ServeMux) {
		mux.HandleFunc("POST /writes/{name}", func(w http.ResponseWriter, r *http.Request) {
			n, err := count.Do(r.Context(), group(), r.PathValue("name"))
			service.Reply(w, n, err)
		})
		mux.HandleFunc("POST /slips", func(w http.ResponseWriter, r *http.Request) {
			n, err := slip.Do(r.Context(), group(), struct{}{})
			service.Reply(w, n, err)
		})
		mux.HandleFunc("GET /ledger", func(w http.ResponseWriter, r *http.Request) {
			got, err := read.Do(r.Context(), group(), struct{}{})
			service.Reply(w, got, err)
		})
	}

	ctx, stop := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		stop()
	}()
	if *manyGroups {
		for _, p := range voters {
			config.Autopilot.Seeds = append(config.Autopilot.Seeds, p.Addr)
		}
		err = service.RunCluster(ctx, config, app, func(c *cluster.Cluster, mux *http.ServeMux) {
			routes(func() typed.Target { return c.Group("ledger") }, mux)
			mux.HandleFunc("PUT /group", func(w http.ResponseWriter, r *http.Request) {
				service.Reply(w, "created", c.Create(r.Context(), "ledger"))
			})
		})
	} else {
		config.Node.Peers = voters
		err = service.Run(ctx, config, app, func(n *node.Node, mux *http.ServeMux) {
			routes(func() typed.Target { return n }, mux)
			bulkRoutes(n, count, mux)
		})
	}
	if err != nil {
		log.Fatal(err)
	}
}
