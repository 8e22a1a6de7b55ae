package pebble_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jraft-go/jraft/examples/pebble"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport/tcptransport"
)

// This file is the program that the processes of TestRefill run.

const (
	memberVariable = "REFILL_MEMBER"
	awaitsKill     = "waiting to be killed"
)

// member has the settings of a process.
type member struct {
	Peer      raft.Peer
	HTTP, Dir string
	IsFounder bool
	// HangsAfterBytes, unless it is 0, makes the transfer of a snapshot hang after that many bytes.
	HangsAfterBytes int64
	HangsInRestore  bool
}

func hang() {
	fmt.Println(awaitsKill)
	select {}
}

// limitedConn hangs once the process has read too much from the connections that it has dialed.
type limitedConn struct {
	net.Conn
	left *atomic.Int64
}

func (c limitedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.left.Add(-int64(n)) < 0 {
		hang()
	}
	return n, err
}

// hangingTally hangs in Restore, when it has taken half of the tables.
type hangingTally struct{ *pebble.Tally }

func (t hangingTally) Restore(r fsm.SnapshotReader) error {
	tables := slices.DeleteFunc(r.Files(), func(name string) bool { return filepath.Ext(name) != ".sst" })
	return t.Tally.Restore(hangingSnapshot{r, tables[len(tables)/2]})
}

type hangingSnapshot struct {
	fsm.SnapshotReader
	last string
}

func (s hangingSnapshot) OpenFile(name string) (io.ReadCloser, error) {
	if name > s.last {
		hang()
	}
	return s.SnapshotReader.OpenFile(name)
}

// runMember serves until the process is killed.
func runMember(t *testing.T, settings string) {
	var m member
	must(t, json.Unmarshal([]byte(settings), &m))
	var options []tcptransport.Option
	if m.HangsAfterBytes > 0 {
		var left atomic.Int64
		left.Store(m.HangsAfterBytes)
		options = append(options, tcptransport.WithDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
			if err != nil {
				return nil, err
			}
			return limitedConn{conn, &left}, nil
		}))
	}
	transport, err := tcptransport.Listen(m.Peer.Addr, options...)
	must(t, err)
	tally, err := pebble.Open(filepath.Join(m.Dir, "tally"))
	must(t, err)
	o := node.Options{
		ID: m.Peer.ID, Dir: filepath.Join(m.Dir, "raft"), StateMachine: tally, Transport: transport, Logger: slog.Default(),
		// Routine snapshots soon replace the first one, so the leader has to save its state under load.
		Snapshot: node.SnapshotPolicy{Entries: 50},
	}
	if m.IsFounder {
		o.Peers, o.FirstIndex = []raft.Peer{m.Peer}, 2
	}
	if m.HangsInRestore {
		o.StateMachine = hangingTally{tally}
	}
	n, err := node.Start(o)
	must(t, err)
	must(t, http.ListenAndServe(m.HTTP, routes(n, tally)))
}

func routes(n *node.Node, tally *pebble.Tally) http.Handler {
	mux := http.NewServeMux()
	handle := func(pattern string, serve func(*http.Request) error) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			if err := serve(r); err != nil {
				http.Error(w, err.Error(), http.StatusServiceUnavailable)
			}
		})
	}
	handle("/add/{id}/{addr}", func(r *http.Request) error {
		_, err := n.ChangePeers(r.Context(), node.Add(raft.Peer{ID: raft.PeerID(r.PathValue("id")), Addr: r.PathValue("addr")}))
		return err
	})
	handle("/vote/{name}/{key}", func(r *http.Request) error {
		name, err := strconv.Atoi(r.PathValue("name"))
		if err == nil {
			_, err = n.Apply(r.Context(), longName(name), node.OnceByKey(r.PathValue("key"), time.Time{}))
		}
		if err != nil && raft.OutcomeOf(err) != raft.Committed {
			return err
		}
		return nil
	})
	handle("/ready", func(r *http.Request) error {
		_, err := n.Read(r.Context())
		if s := n.Status(); err == nil && (len(s.NoVote) > 0 || s.Role == node.Learner) {
			return fmt.Errorf("a member has no vote yet: %v", s)
		}
		return err
	})
	handle("/stop", func(r *http.Request) error {
		if err := n.Stop(r.Context()); err != nil {
			return err
		}
		return tally.Close()
	})
	return mux
}
