package service

import (
	"fmt"
	"strconv"
	"sync/atomic"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// counter is the state machine. The library calls Apply, Snapshot and Restore, one at a time. The
// number is atomic because HTTP handlers read it concurrently.
type counter struct{ total atomic.Int64 }

var _ fsm.StateMachine = (*counter)(nil)

// Apply carries out one committed command: a number, which it adds. All members apply the same
// commands in the same order, so the result must depend on nothing but the state and the command:
// no clock, no random numbers.
func (c *counter) Apply(e raft.Entry) any {
	delta, err := strconv.ParseInt(string(e.Data), 10, 64)
	if err != nil {
		return err // not a panic: it would stop every member
	}
	return c.total.Add(delta)
}

// Read returns the number. A handler calls it through node.Query, which makes the read linearizable.
func (c *counter) Read() (int64, error) { return c.total.Load(), nil }

// Snapshot captures the current state. Commands are blocked while it runs. So a state machine with a large state should
// only take a point-in-time view here, and return an fsm.Saver that writes the view later.
func (c *counter) Snapshot() (fsm.Saver, error) {
	return fsm.Bytes(fmt.Append(nil, c.total.Load())), nil
}

// Restore replaces the state by that of a snapshot. The library calls it when the member restarts, and when the member
// has fallen so far behind that the leader sends a snapshot.
func (c *counter) Restore(r fsm.SnapshotReader) error {
	var total int64
	if _, err := fmt.Fscan(r, &total); err != nil {
		return fmt.Errorf("counter: read snapshot: %w", err)
	}
	c.total.Store(total)
	return nil
}
