package systems

import (
	"sync"

	"github.com/jraft-go/jraft/bench/internal/control"
)

// machine is the state machine of every library. It does little, because the benchmark is about
// everything else, but enough to tell whether all members have applied the same commands in the
// same order.
type machine struct {
	mu  sync.Mutex
	now control.Digest
}

// add applies a command.
func (m *machine) add(cmd []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.now.Add(cmd)
}

func (m *machine) digest() control.Digest {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.now
}
