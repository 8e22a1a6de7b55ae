package member

import (
	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/internal/prefetch"
	"github.com/jraft-go/jraft/raft"
)

// A host may ask these questions during a turn, and between two. None of them changes the member.

// Status is [core.Core.Status]. It allocates, so it is not for every turn.
func (m *Member[C]) Status() core.Status { return m.core.Status() }

// Facts returns what the member contributes to a verdict on its health. It shares no memory that
// the member changes.
func (m *Member[C]) Facts() health.Facts {
	status, seen := m.core.Status(), m.core.Observations()
	return health.Facts{
		ID: m.id, ElectionTimeout: m.core.Timeouts().Election, Status: &status, Seen: &seen,
	}
}

// Summary is [core.Core.Summary].
func (m *Member[C]) Summary() core.Summary { return m.core.Summary() }

// SeesWrongClock is [core.Core.SeesWrongClock].
func (m *Member[C]) SeesWrongClock() bool { return m.core.SeesWrongClock() }

// Asleep is [core.Core.Asleep].
func (m *Member[C]) Asleep() bool { return m.core.Asleep() }

// Timeouts returns those in force.
func (m *Member[C]) Timeouts() core.Timeouts { return m.core.Timeouts() }

// Address returns where a peer is reached.
func (m *Member[C]) Address(id raft.PeerID) (addr string, known bool) { return m.core.Address(id) }

// Settled returns the first index of the log, and the last one that is committed and durable.
func (m *Member[C]) Settled() (first, last raft.Index) { return m.core.Settled() }

// DiskFull reports whether the log has too little room for commands.
func (m *Member[C]) DiskFull() bool { return m.core.DiskFull() }

// Backlogged is [core.Core.Backlogged].
func (m *Member[C]) Backlogged() bool { return m.core.Backlogged() }

// Comparison is [core.Core.Comparison].
func (m *Member[C]) Comparison() (wanted, running bool) { return m.core.Comparison() }

// Compared is [core.Core.Compared].
func (m *Member[C]) Compared() raft.Index { return m.core.Compared() }

// Sizes is [core.Core.Sizes].
func (m *Member[C]) Sizes() core.Sizes { return m.core.Sizes() }

// Unplaced returns the command that a [core.Placed] is about, during [Hooks].Output.
func (m *Member[C]) Unplaced(id uint64) C { return m.commands.Unplaced(id) }

// Footprint lists the memory that nearly every turn uses.
func (m *Member[C]) Footprint(l *prefetch.List) {
	prefetch.Add(l, m)
	m.core.Footprint(l)
}
