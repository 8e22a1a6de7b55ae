// readme:begin

// Command settings replicates a map of strings, with one member in each process.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport/tcptransport"
)

var (
	id        = flag.String("id", "", "this member's permanent name")
	cluster   = flag.String("cluster", "settings", "the permanent name of this deployment")
	raftAddr  = flag.String("addr", "127.0.0.1:7001", "the address for other members")
	httpAddr  = flag.String("http", "127.0.0.1:8001", "the address for clients")
	peerList  = flag.String("peers", "", "the group's first voters, as ID=ADDRESS,...")
	bootstrap = flag.Bool("bootstrap", false, "create the group")
)

func main() {
	flag.Parse()
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	peers, err := raft.ParsePeers(*peerList)
	if err != nil {
		return err
	}
	transport, err := tcptransport.Listen(*raftAddr)
	if err != nil {
		return err
	}
	defer transport.Close()

	s := &store{values: map[string]string{}}
	options := node.Options{
		ID: raft.PeerID(*id), Cluster: *cluster, Dir: "data/" + *id, Peers: peers,
		StateMachine: s, Transport: transport,
	}
	if *bootstrap {
		options.Bootstrap = node.BootstrapIfEmpty
	}
	n, err := node.Start(options)
	if err != nil {
		return err
	}
	defer n.Stop(context.Background()) // a leader hands over first

	signals, failed := make(chan os.Signal, 1), make(chan error, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	go func() { failed <- http.ListenAndServe(*httpAddr, routes(n, s)) }()
	select {
	case <-signals:
		return nil
	case err := <-failed:
		return err
	case <-n.Done():
		return n.Err()
	}
}

func routes(n *node.Node, s *store) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /settings", func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("set") == "" {
			http.Error(w, "send set=NAME=VALUE in a form of at most 10 MiB", http.StatusBadRequest)
			return
		}
		result, err := n.Apply(r.Context(), []byte(r.FormValue("set")))
		reply(w, result.Value, err)
	})
	mux.HandleFunc("GET /settings/{name}", func(w http.ResponseWriter, r *http.Request) {
		value, err := node.Query(r.Context(), n, func() (string, error) {
			return s.get(r.PathValue("name")), nil
		})
		reply(w, value, err)
	})
	mux.HandleFunc("POST /snapshot", func(w http.ResponseWriter, r *http.Request) {
		meta, err := n.Snapshot(r.Context())
		reply(w, fmt.Sprint("saved up to entry ", meta.Last.Index), err)
	})
	mux.HandleFunc("POST /members", func(w http.ResponseWriter, r *http.Request) {
		peer := raft.Peer{ID: raft.PeerID(r.FormValue("id")), Addr: r.FormValue("addr")}
		configuration, err := n.ChangePeers(r.Context(), node.Add(peer))
		reply(w, fmt.Sprint(len(configuration.Voters), " voters"), err)
	})
	mux.HandleFunc("GET /status", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintln(w, n.Status())
	})
	// Without a deadline, a call would wait for as long as there is no leader.
	timed := http.TimeoutHandler(mux, 10*time.Second, "timed out, but a change may still happen; see /status\n")
	// Without a limit, a large upload would leave a temporary file behind.
	return http.MaxBytesHandler(timed, 10<<20)
}

func reply(w http.ResponseWriter, value any, err error) {
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	fmt.Fprintln(w, value)
}
