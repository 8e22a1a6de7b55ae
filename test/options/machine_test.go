package options

import (
	"cmp"
	"context"
	"encoding/binary"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"sync"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// noise is the data of large commands and snapshots. Compression does not shrink it.
var noise = sync.OnceValue(func() []byte {
	b := make([]byte, 16*MiB)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b) // never fails
	b[0] = 0
	return b
})

// After the command grow, a snapshot has more than one chunk. After shrink, it is small again.
const grow, shrink = "G", "S"

// state is a checksum of all commands.
type state struct{ Count, Sum, Padding uint32 }

func (s state) Save(_ context.Context, w fsm.SnapshotWriter) error {
	err := binary.Write(w, binary.BigEndian, s)
	_, rest := w.Write(noise()[:s.Padding])
	return cmp.Or(err, rest)
}

func (state) Release() {}

type machine struct {
	mu          sync.Mutex
	s           state
	wasRestored bool
}

func (m *machine) get() (s state, wasRestored bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.s, m.wasRestored
}

func (m *machine) Apply(e raft.Entry) any {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.s.Count, m.s.Sum = m.s.Count+1, crc32.Update(m.s.Sum, crc32.IEEETable, e.Data)
	switch string(e.Data) {
	case grow:
		m.s.Padding = MiB + 100*KiB
	case shrink:
		m.s.Padding = 0
	}
	return nil
}

func (m *machine) Snapshot() (fsm.Saver, error) {
	s, _ := m.get()
	return s, nil
}

func (m *machine) Digest() (fsm.Saver, error) { return m.Snapshot() }

func (m *machine) Restore(r fsm.SnapshotReader) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.wasRestored = true
	err := binary.Read(r, binary.BigEndian, &m.s)
	_, rest := io.Copy(io.Discard, r)
	return cmp.Or(err, rest)
}
