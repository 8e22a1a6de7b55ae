package main

import (
	"encoding/binary"
	"errors"
	"sync/atomic"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// counter is the state machine. A command is a delta, and a snapshot is the value, each in eight bytes.
type counter struct{ value atomic.Int64 }

func encode(n int64) []byte { return binary.BigEndian.AppendUint64(nil, uint64(n)) }

// Apply returns the new value, or an error if it refuses the command.
func (c *counter) Apply(e raft.Entry) any {
	if len(e.Data) != 8 {
		return errors.New("the delta is not a 64-bit integer")
	}
	old, delta := c.value.Load(), int64(binary.BigEndian.Uint64(e.Data))
	if (old+delta < old) != (delta < 0) {
		return errors.New("the counter would overflow")
	}
	return c.value.Add(delta)
}

func (c *counter) Snapshot() (fsm.Saver, error) { return fsm.Bytes(encode(c.value.Load())), nil }

func (c *counter) Restore(r fsm.SnapshotReader) error {
	var value int64
	err := binary.Read(r, binary.BigEndian, &value)
	c.value.Store(value)
	return err
}
