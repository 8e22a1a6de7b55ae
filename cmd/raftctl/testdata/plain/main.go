// Command plain is the key-value store on which the drills follow the manual. It stands for a user's program on the plain
// Raft library, so it must not import service, typed or autopilot. Its flags are those of examples/kv.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

const cluster = "kv"

var (
	id           = flag.String("id", "", "this member's ID")
	raftAddr     = flag.String("addr", "", "the address for other members")
	httpAddr     = flag.String("http", "", "the address for clients and raftctl")
	dir          = flag.String("dir", "", "the data directory")
	logDir       = flag.String("log", "", "a directory for the log, if that is not the data directory")
	peerList     = flag.String("peers", "", "the first voters")
	tlsDir       = flag.String("tls", "", "the directory with the member's certificate")
	bootstrap    = flag.Bool("bootstrap", true, "bootstrap a group if the directory is empty")
	witness      = flag.Bool("witness", false, "run as a witness")
	witnessLimit = flag.String("witness-limit", "1MiB", "the limit of a witness's log, in MiB")
)

type command struct{ Key, Value string }

type store struct {
	mu     sync.Mutex
	values map[string]string
}

// hasFault reports whether a drill has asked for a fault, with a file beside the data directory.
func hasFault(name string) bool {
	_, err := os.Stat(*dir + "." + name)
	return err == nil
}

func (s *store) Apply(e raft.Entry) any {
	if hasFault("panics") {
		panic("a bug in a command")
	}
	var c command
	if err := json.Unmarshal(e.Data, &c); err != nil || hasFault("skips") {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.values[c.Key] = c.Value
	return nil
}

func (s *store) Snapshot() (fsm.Saver, error) {
	data, err := json.Marshal(s.values)
	return fsm.Bytes(data), err
}

func (s *store) Digest() (fsm.Saver, error) { return s.Snapshot() }

func (s *store) Restore(r fsm.SnapshotReader) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.values)
	return json.NewDecoder(r).Decode(&s.values)
}

func (s *store) get(key string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.values[key]
}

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
	transport, err := listen()
	if err != nil {
		return err
	}
	defer transport.Close()

	s := &store{values: map[string]string{}}
	// The drills run on loopback. BootstrapNever is what the default means on several machines.
	o := node.Options{
		ID: raft.PeerID(*id), Cluster: cluster, Dir: *dir, Peers: peers, Bootstrap: node.BootstrapNever,
		StateMachine: s, Transport: transport,
	}
	if *bootstrap {
		o.Bootstrap = node.BootstrapIfEmpty
	}
	if *witness {
		var mebibytes int64
		if _, err := fmt.Sscanf(*witnessLimit, "%dMiB", &mebibytes); err != nil {
			return err
		}
		o.Witness, o.StateMachine, o.Snapshot.CatchUpBytes = true, nil, mebibytes<<20
	}
	if *logDir != "" {
		segments, err := logmanager.OpenDir(*logDir, logmanager.SegmentOptions{Cluster: cluster, Peer: o.ID})
		if err != nil {
			return err
		}
		defer segments.Close()
		o.Store = segments
	}
	n, err := node.Start(o)
	if err != nil {
		return err
	}
	defer n.Stop(context.Background())

	signals, failed := make(chan os.Signal, 1), make(chan error, 1)
	signal.Notify(signals, syscall.SIGTERM)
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
	handle := func(pattern string, serve func(context.Context, *http.Request) (string, error)) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			ctx, cancel := context.WithTimeout(r.Context(), 10*time.Second)
			defer cancel()
			text, err := serve(ctx, r)
			if err != nil {
				http.Error(w, err.Error(), http.StatusServiceUnavailable)
				return
			}
			fmt.Fprint(w, text)
		})
	}
	handle("PUT /kv/{key}", func(ctx context.Context, r *http.Request) (string, error) {
		value, err := io.ReadAll(r.Body)
		if err != nil {
			return "", err
		}
		data, _ := json.Marshal(command{r.PathValue("key"), string(value)}) // never fails
		_, err = n.Apply(ctx, data)
		return "stored", err
	})
	handle("GET /kv/{key}", func(ctx context.Context, r *http.Request) (string, error) {
		return node.Query(ctx, n, func() (string, error) { return s.get(r.PathValue("key")), nil })
	})
	mux.Handle("/raft/", http.StripPrefix("/raft", admin.Handler(n, admin.WithAuthorize(authorize))))
	return mux
}

// authorize lets everybody read the group's status. Changes require the password.
func authorize(r *http.Request) error {
	if _, password, _ := r.BasicAuth(); r.Method == http.MethodGet || password == os.Getenv("KV_PASSWORD") {
		return nil
	}
	return admin.ErrPassword
}
