// Member is the service of the upgrade tests. The same source is compiled against each version of
// the library, so it may use only what the oldest release in testdata has. It shuts down gracefully
// when its standard input ends.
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
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/logmanager/boltlog"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport/grpctransport"
)

// counters is the state machine. A command is the name of the counter to increment.
type counters struct {
	mu     sync.Mutex
	Counts map[string]uint64
	Index  raft.Index // of the last command
	Digest [32]byte   // of all commands, with their indexes and times
}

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
	return fsm.Bytes(append(state, make([]byte, 3<<19)...)), err
}

func (c *counters) Restore(r fsm.SnapshotReader) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.Counts)
	return json.NewDecoder(r).Decode(c)
}

func main() {
	id := flag.String("id", "", "name of the member")
	dir := flag.String("dir", "", "data directory")
	addr := flag.String("addr", "", "address for members")
	clients := flag.String("http", "", "address for clients")
	peers := flag.String("peers", "", "the first voters")
	store := flag.String("store", "segments", "segments or bbolt")
	flag.Parse()

	logger := slog.New(slog.NewTextHandler(os.Stderr, nil))
	network := must(grpctransport.Listen(*addr, grpctransport.WithLogger(logger)))
	defer network.Close()
	state := &counters{Counts: map[string]uint64{}}
	o := node.Options{
		ID: raft.PeerID(*id), Cluster: "compat", Dir: *dir, Peers: must(raft.ParsePeers(*peers)),
		StateMachine: state, Transport: network, Logger: logger, ElectionTimeout: time.Second / 2,
		Snapshot: node.SnapshotPolicy{Keep: 1, TrailingEntries: 16},
	}
	if *store == "bbolt" {
		s := must(boltlog.Open(filepath.Join(*dir, "log.db"),
			boltlog.Options{Cluster: o.Cluster, Peer: o.ID}))
		defer s.Close()
		o.Store = s
	}
	n := must(node.Start(o))
	go func() { log.Fatal(http.ListenAndServe(*clients, handler(n, state))) }()

	_, _ = io.Copy(io.Discard, os.Stdin)
	if err := n.Stop(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func handler(n *node.Node, state *counters) http.Handler {
	mux := http.NewServeMux()
	everybody := admin.WithAuthorize(func(*http.Request) error { return nil })
	mux.Handle("/raft/", http.StripPrefix("/raft", admin.Handler(n, everybody)))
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
