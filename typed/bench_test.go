package typed_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport/tcptransport"
	"github.com/jraft-go/jraft/typed"
)

type (
	store struct{ Values map[string][]byte }
	put   struct {
		Key   string
		Value []byte
	}
)

func (s *store) Put(_ raft.Entry, p put) (int, error) {
	s.Values[p.Key] = p.Value
	return len(s.Values), nil
}

// plainStore is the same, written by hand.
type plainStore struct {
	mu sync.Mutex
	store
}

func (s *plainStore) Apply(e raft.Entry) any {
	s.mu.Lock()
	defer s.mu.Unlock()
	size, n := binary.Uvarint(e.Data)
	return must(s.Put(e, put{string(e.Data[n:][:size]), e.Data[n:][size:]}))
}

func (s *plainStore) Snapshot() (fsm.Saver, error)     { return fsm.Bytes(nil), nil }
func (s *plainStore) Restore(fsm.SnapshotReader) error { return nil }

// startThree starts a group with real disks and sockets, and returns its leader.
func startThree(b *testing.B, machine func() fsm.StateMachine) *node.Node {
	silent := slog.New(slog.DiscardHandler)
	var all []node.Options
	var peers []raft.Peer
	for _, id := range []raft.PeerID{"n1", "n2", "n3"} {
		tr := must(tcptransport.Listen("127.0.0.1:0", tcptransport.WithLogger(silent)))
		b.Cleanup(func() { _ = tr.Close() })
		peers = append(peers, raft.Peer{ID: id, Addr: tr.Addr()})
		all = append(all, node.Options{ID: id, Dir: b.TempDir(), Transport: tr, StateMachine: machine()})
	}
	nodes := map[raft.PeerID]*node.Node{}
	for _, o := range all {
		o.Peers, o.Logger = peers, silent
		n := must(node.Start(o))
		b.Cleanup(func() { _ = n.Stop(context.Background()) })
		nodes[o.ID] = n
	}
	return nodes[must(nodes["n1"].WaitLeader(b.Context())).ID]
}

// BenchmarkWrites compares typed commands with plain ones. They take turns, so that a busy machine
// slows all alike.
func BenchmarkWrites(b *testing.B) {
	for _, clients := range []int{1, 64} {
		b.Run(fmt.Sprint("clients=", clients), func(b *testing.B) { compareWrites(b, clients) })
	}
}

func compareWrites(b *testing.B, clients int) {
	app := typed.New[store](typed.NoRollback())
	putValue := typed.Command(app, "put", (*store).Put)
	ctx, value := b.Context(), make([]byte, 100)
	plain := startThree(b, func() fsm.StateMachine {
		return &plainStore{store: store{map[string][]byte{}}}
	})
	unkeyed, keyed := startThree(b, app.NewMachine), startThree(b, app.NewMachine)
	writes := [...]func(key string, i int){
		func(key string, _ int) {
			cmd := binary.AppendUvarint(make([]byte, 0, 128), uint64(len(key)))
			must(plain.Apply(ctx, append(append(cmd, key...), value...)))
		},
		func(key string, _ int) { must(putValue.Do(ctx, unkeyed, put{key, value})) },
		func(key string, i int) {
			must(putValue.Do(ctx, keyed, put{key, value}, typed.Key(strconv.Itoa(i))))
		},
	}
	var took [len(writes)]time.Duration
	var count atomic.Int64
	const each = 20
	for b.Loop() {
		for kind, write := range writes {
			begun := time.Now()
			var all sync.WaitGroup
			for range clients {
				all.Go(func() {
					for range each {
						i := int(count.Add(1))
						write(strconv.Itoa(i%1000), i)
					}
				})
			}
			all.Wait()
			took[kind] += time.Since(begun)
		}
	}
	b.ReportMetric(float64(b.N*clients*each)/took[0].Seconds(), "plain-writes/s")
	b.ReportMetric(float64(took[0])/float64(took[1]), "typed/plain")
	b.ReportMetric(float64(took[0])/float64(took[2]), "keyed/plain")
}
