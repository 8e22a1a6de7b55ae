// Service is the program that the upgrade tests run. It consists of this file and one of the other files, which has
// the main function. It shuts down gracefully when its input ends.
package main

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport/grpctransport"
)

// counters is the state machine. A command is the name of the counter to increment.
type counters struct {
	mu     sync.Mutex
	Counts map[string]uint64
	Index  raft.Index // the index of the last command
	Digest [32]byte   // a hash of all commands, with their indexes and times
}

func newCounters() *counters { return &counters{Counts: map[string]uint64{}} }

func (c *counters) Apply(e raft.Entry) any {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.Counts[string(e.Data)]++
	c.Index = e.Index
	c.Digest = sha256.Sum256(fmt.Append(c.Digest[:], e.Index, e.Time.UnixNano(), e.Data))
	return c.describe(string(e.Data))
}

func (c *counters) describe(name string) string {
	return fmt.Sprintf("%d %d %x", c.Counts[name], c.Index, c.Digest)
}

// Snapshot pads the state, so that it is sent in several chunks.
func (c *counters) Snapshot() (fsm.Saver, error) {
	state, err := json.Marshal(c)
	padding := make([]byte, 3<<19+*noise<<20)
	rand.NewChaCha8([32]byte{}).Read(padding[3<<19:])
	return fsm.Bytes(append(state, padding...)), err
}

func (c *counters) Restore(r fsm.SnapshotReader) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.Counts)
	return json.NewDecoder(r).Decode(c)
}

var (
	id      = flag.String("id", "", "name of the member")
	dir     = flag.String("dir", "", "data directory")
	addr    = flag.String("addr", "", "address for members")
	clients = flag.String("http", "", "address for clients")
	peers   = flag.String("peers", "", "the first voters")
	noise   = flag.Int("noise", 0, "MiB of random bytes to add to each snapshot")

	logger    = slog.New(slog.NewTextHandler(os.Stderr, nil))
	everybody = admin.WithAuthorize(func(*http.Request) error { return nil })
	snapshots = node.SnapshotPolicy{Keep: 1, TrailingEntries: 16}
)

const (
	cluster         = "compat"
	electionTimeout = time.Second / 2
)

func memberOptions() node.Options {
	return node.Options{
		ID: raft.PeerID(*id), Cluster: cluster, Dir: *dir, StateMachine: newCounters(), Logger: logger,
		Transport:       must(grpctransport.Listen(*addr, grpctransport.WithLogger(logger))),
		ElectionTimeout: electionTimeout, Snapshot: snapshots,
	}
}

// serve answers operators and clients until the standard input ends, and then calls stop.
func serve(operators, service http.Handler, stop func(context.Context) error) {
	mux := http.NewServeMux()
	mux.Handle("/raft/", http.StripPrefix("/raft", operators))
	mux.Handle("/", service)
	go func() { log.Fatal(http.ListenAndServe(*clients, mux)) }()

	_, _ = io.Copy(io.Discard, os.Stdin)
	if err := stop(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func handler(n *node.Node, state *counters) http.Handler {
	mux := http.NewServeMux()
	handle := func(pattern string, answer func(*http.Request) (string, error)) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			switch text, err := answer(r); {
			case err == nil:
				fmt.Fprint(w, text)
			case raft.OutcomeOf(err) == raft.NotAppended:
				http.Error(w, "NOT APPENDED: "+err.Error(), http.StatusServiceUnavailable)
			default:
				http.Error(w, err.Error(), http.StatusServiceUnavailable)
			}
		})
	}
	handle("POST /session", func(r *http.Request) (string, error) {
		s, err := n.NewSession(r.Context())
		if err != nil {
			return "", err
		}
		return string(s.ID()), nil
	})
	handle("POST /counters/{name}", func(r *http.Request) (string, error) {
		var opts []node.ApplyOption
		if id := r.FormValue("session"); id != "" {
			number := must(strconv.ParseUint(r.FormValue("number"), 10, 64))
			opts = append(opts, node.Once(raft.SessionID(id), number))
		}
		result, err := n.Apply(r.Context(), []byte(r.PathValue("name")), opts...)
		return fmt.Sprint(result.Value), err
	})
	handle("GET /counters/{name}", func(r *http.Request) (string, error) {
		return node.Query(r.Context(), n, func() (string, error) {
			state.mu.Lock()
			defer state.mu.Unlock()
			return state.describe(r.PathValue("name")), nil
		})
	})
	return mux
}

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}
