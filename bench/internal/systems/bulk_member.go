//go:build !older

package systems

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"

	"github.com/jraft-go/jraft/bench/internal/control"
	"github.com/jraft-go/jraft/bench/internal/testbed"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// bulkMember is a member whose state is a large file. It takes snapshots only on request, and keeps no log entries
// behind a snapshot.
type bulkMember struct {
	jraft
	state bulk
}

func newBulkMember(o MemberOptions) (system, error) {
	return &bulkMember{jraft: jraft{addr: o.Addr}}, nil
}

func (m *bulkMember) listen(id, dir string) (addr string, err error) {
	m.id, m.state.dir = raft.PeerID(id), dir
	// Log only errors. This benchmark kills members on purpose, so warnings are expected.
	slog.SetLogLoggerLevel(slog.LevelError)
	if m.transport, err = m.wire.listen(m.addr, id); err != nil {
		return "", err
	}
	return m.transport.Addr(), nil
}

func (m *bulkMember) start(peers []control.Peer) (err error) {
	m.node, err = node.Start(node.Options{
		ID: m.id, Cluster: benchCluster, Dir: filepath.Join(m.state.dir, "raft"), Peers: voters(peers),
		StateMachine: &m.state, Transport: m.transport, Snapshot: node.SnapshotPolicy{
			Entries: -1, Bytes: -1, Keep: 1, TrailingEntries: -1, BytesPerSecond: m.limit,
		},
	})
	return err
}

func (m *bulkMember) do(r control.Request) (a control.Answer, err error) {
	switch r.Op {
	case control.OpGrow:
		var grown node.Result
		grown, err = m.node.Apply(context.Background(), growBy(r.Bytes))
		if err == nil && grown.Value != nil {
			err = fmt.Errorf("make the state: %v", grown.Value)
		}
	case control.OpFill:
		command := make([]byte, 128)
		err = testbed.ForEachConcurrently(r.Count, 1024, func(int) error { return m.apply(command) })
	case control.OpSum:
		a.Replica.Sum, err = m.state.sum()
	default:
		a, err = doOnNode(m.node, r)
		a.Replica.Restored = m.state.restored.Load()
	}
	return a, err
}
