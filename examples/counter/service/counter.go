package service

import (
	"bytes"
	"fmt"
	"io"
	"strconv"
	"sync/atomic"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// Counter is the state machine that a member runs. It wraps the one in machine.go, and also reads the commands and
// snapshots of this example's first version. A new program needs no such wrapper.
type Counter struct {
	machine counter
	// restored is the last index of the latest restored snapshot, for Status.
	restored atomic.Uint64
	// earlier is the deduplication state of this example's first version. It is nil unless the log or the snapshot has
	// data in that version's format. See deprecated.go.
	earlier *jsonState
}

var _ fsm.StateMachine = (*Counter)(nil)

// Apply adds the number in a committed command, which may be in either format.
func (c *Counter) Apply(e raft.Entry) any {
	if isJSON(e.Data) {
		delta, err := c.decodeJSON(e.Data)
		if err != nil {
			return err
		}
		e.Data = strconv.AppendInt(nil, delta, 10)
	}
	return c.machine.Apply(e)
}

// Read returns the number.
func (c *Counter) Read() (int64, error) { return c.machine.Read() }

// Snapshot captures the current state.
func (c *Counter) Snapshot() (fsm.Saver, error) {
	if c.earlier != nil {
		return fsm.Bytes(c.snapshotWithJSON()), nil
	}
	return c.machine.Snapshot()
}

// Restore replaces the state by that of a snapshot in either format.
func (c *Counter) Restore(r fsm.SnapshotReader) error {
	b, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	number, earlier, err := splitSnapshot(b)
	if err != nil {
		return fmt.Errorf("counter: read snapshot: %w", err)
	}
	if err := c.machine.Restore(convertedSnapshot{r, bytes.NewReader(number)}); err != nil {
		return err
	}
	c.restored.Store(uint64(r.Meta().Last.Index))
	c.earlier = earlier
	return nil
}

// convertedSnapshot is a snapshot whose stream has been replaced.
type convertedSnapshot struct {
	fsm.SnapshotReader
	stream io.Reader
}

// Read implements io.Reader.
func (s convertedSnapshot) Read(p []byte) (int, error) { return s.stream.Read(p) }
