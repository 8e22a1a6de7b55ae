package service

import (
	"fmt"
	"io"
	"strconv"
	"sync/atomic"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// Counter is the state machine. The library calls Apply, Snapshot and Restore, one at a time. The
// number is atomic because HTTP handlers read it concurrently.
type Counter struct {
	total    atomic.Int64
	restored atomic.Uint64 // the last index of the latest restored snapshot, for Status
	// earlier is the deduplication state of this example's first version. It is nil unless the log or the snapshot has
	// data in that version's format. See deprecated.go.
	earlier *jsonState
}

var _ fsm.StateMachine = (*Counter)(nil)

// Apply carries out one committed command: a number, which it adds. All members apply the same
// commands in the same order, so the result must depend on nothing but the state and the command:
// no clock, no random numbers.
func (c *Counter) Apply(e raft.Entry) any {
	delta, err := strconv.ParseInt(string(e.Data), 10, 64)
	if isJSON(e.Data) {
		delta, err = c.decodeJSON(e.Data)
	}
	if err != nil {
		return err // not a panic: it would stop every member
	}
	return c.total.Add(delta)
}

// Read returns the number.
func (c *Counter) Read() (int64, error) { return c.total.Load(), nil }

// Snapshot captures the current state. Commands are blocked while it runs. So a state machine with a large state should
// only take a point-in-time view here, and return an fsm.Saver that writes the view later.
func (c *Counter) Snapshot() (fsm.Saver, error) {
	return fsm.Bytes(c.appendJSON(fmt.Append(nil, c.total.Load()))), nil
}

// Restore replaces the state by that of a snapshot.
func (c *Counter) Restore(r fsm.SnapshotReader) error {
	b, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	total, earlier, err := decodeSnapshot(b)
	if err != nil {
		return fmt.Errorf("counter: read snapshot: %w", err)
	}
	c.total.Store(total)
	c.restored.Store(uint64(r.Meta().Last.Index))
	c.earlier = earlier
	return nil
}
