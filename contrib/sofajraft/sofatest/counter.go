package sofatest

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// Counter is the state machine of [Member] in Go: the same commands, the same state, and the same
// snapshots. All numbers are big endian.
//
//	command   int64 delta, int64 client, int64 sequence; any further bytes affect only the hash
//	value     += delta, if the sequence is higher than that client's last sequence
//	hash      FNV-1a, 64 bits, of the index and the command of every command entry
//	snapshot  one file "counter": int64 value, count, hash; int32 n; n times client and sequence
type Counter struct {
	mu    sync.Mutex
	state State
	last  map[int64]int64 // the last sequence number of each client
}

// State summarizes a Counter, so that the states of members can be compared.
type State struct {
	Value, Count int64
	Hash         uint64
	Index        raft.Index
}

// NewCounter returns a Counter in its initial state.
func NewCounter() *Counter {
	return &Counter{state: State{Hash: offset}, last: map[int64]int64{}}
}

const (
	offset = 0xcbf29ce484222325
	prime  = 0x100000001b3

	file      = "counter"
	headBytes = 28
)

// Command returns the command that adds delta. A client numbers its commands from 1.
func Command(delta, client, sequence int64) []byte {
	b := binary.BigEndian.AppendUint64(nil, uint64(delta))
	b = binary.BigEndian.AppendUint64(b, uint64(client))
	return binary.BigEndian.AppendUint64(b, uint64(sequence))
}

// State returns a summary of the counter's current state, for comparing members.
func (c *Counter) State() State {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state
}

// Apply implements fsm.StateMachine.
func (c *Counter) Apply(e raft.Entry) any {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := &c.state
	for _, b := range append(binary.BigEndian.AppendUint64(nil, uint64(e.Index)), e.Data...) {
		s.Hash = (s.Hash ^ uint64(b)) * prime
	}
	s.Index = e.Index
	s.Count++
	if len(e.Data) < 24 {
		return s.Value
	}
	number := func(at int) int64 { return int64(binary.BigEndian.Uint64(e.Data[at:])) }
	if client, sequence := number(8), number(16); sequence > c.last[client] {
		c.last[client] = sequence
		s.Value += number(0)
	}
	return s.Value
}

// Snapshot implements fsm.StateMachine.
func (c *Counter) Snapshot() (fsm.Saver, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	b := binary.BigEndian.AppendUint64(nil, uint64(c.state.Value))
	b = binary.BigEndian.AppendUint64(b, uint64(c.state.Count))
	b = binary.BigEndian.AppendUint64(b, c.state.Hash)
	b = binary.BigEndian.AppendUint32(b, uint32(len(c.last)))
	for _, client := range slices.Sorted(maps.Keys(c.last)) {
		b = binary.BigEndian.AppendUint64(b, uint64(client))
		b = binary.BigEndian.AppendUint64(b, uint64(c.last[client]))
	}
	return saver(b), nil
}

// saver is the content of the snapshot's only file.
type saver []byte

// Save adds the counter to the snapshot as a named file, as the Java version does. It can't use w.Write, because a
// sofa-jraft snapshot consists only of files.
func (s saver) Save(_ context.Context, w fsm.SnapshotWriter) error {
	dir, err := os.MkdirTemp("", "counter-*")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	path := filepath.Join(dir, file)
	if err := os.WriteFile(path, s, 0o644); err != nil {
		return err
	}
	return w.AddFile(file, path)
}

// Release implements fsm.Saver.
func (saver) Release() {}

// Restore implements fsm.StateMachine.
func (c *Counter) Restore(r fsm.SnapshotReader) error {
	f, err := r.OpenFile(file)
	if err != nil {
		return err
	}
	b, err := io.ReadAll(f)
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	if len(b) < headBytes || len(b) != headBytes+16*int(binary.BigEndian.Uint32(b[24:])) {
		return fmt.Errorf("the snapshot has an unexpected size of %d bytes", len(b))
	}
	number := func(at int) uint64 { return binary.BigEndian.Uint64(b[at:]) }
	c.mu.Lock()
	defer c.mu.Unlock()
	c.state = State{int64(number(0)), int64(number(8)), number(16), r.Meta().Last.Index}
	c.last = map[int64]int64{}
	for at := headBytes; at < len(b); at += 16 {
		c.last[int64(number(at))] = int64(number(at + 8))
	}
	return nil
}
