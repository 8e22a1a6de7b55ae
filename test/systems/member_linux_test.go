package systems

import (
	"context"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// patience is for what takes a second or two on a machine that has nothing else to do.
const patience = 40 * time.Second

func soon(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	t.Cleanup(cancel)
	return ctx
}

func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	require.Eventually(t, ok, patience, 20*time.Millisecond, what)
}

// stateless is a state machine without a state.
type stateless struct{}

func (stateless) Apply(raft.Entry) any             { return nil }
func (stateless) Snapshot() (fsm.Saver, error)     { return fsm.Bytes("state"), nil }
func (stateless) Restore(fsm.SnapshotReader) error { return nil }

// alone returns the options for a group of one.
func alone(dir string) node.Options {
	return node.Options{ID: "n1", Dir: dir, StateMachine: stateless{},
		Peers:     []raft.Peer{{ID: "n1", Addr: "n1:1"}},
		Transport: transport.NewNetwork(1).Transport("n1:1")}
}

func start(t *testing.T, o node.Options) *node.Node {
	t.Helper()
	n, err := node.Start(o)
	require.NoError(t, err)
	t.Cleanup(func() { _ = n.Stop(soon(t)) })
	return n
}

// commit has a command committed, whatever elections there are.
func commit(t *testing.T, n *node.Node) {
	t.Helper()
	for ctx := soon(t); ; time.Sleep(20 * time.Millisecond) {
		_, err := n.Apply(ctx, []byte("x"))
		if err == nil {
			return
		}
		require.NoError(t, ctx.Err(), "%v: %v", err, n.Health().Problems)
	}
}

// awaitSpare waits until a member's log has taken the space for its next segment.
func awaitSpare(t *testing.T, dir string) {
	eventually(t, "the next segment", func() bool {
		found, _ := filepath.Glob(dir + "/log/*.new")
		return len(found) > 0
	})
}

// journal is what a logger has written.
type journal struct {
	mu   sync.Mutex
	text strings.Builder
}

func (j *journal) logger() *slog.Logger { return slog.New(slog.NewTextHandler(j, nil)) }

func (j *journal) Write(p []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.Write(p)
}

func (j *journal) String() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.String()
}
