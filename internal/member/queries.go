package member

import (
	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/internal/prefetch"
	"github.com/jraft-go/jraft/raft"
)

// The methods in this file don't change the member, so a host may call them both during and between iterations of the
// member's event loop.

// Status returns [core.Core.Status]. It allocates, so avoid calling it in every iteration of the event loop.
func (m *Member[C]) Status() core.Status { return m.core.Status() }

// Facts returns the member's inputs to the health check. The result shares no memory that the member modifies.
func (m *Member[C]) Facts() health.Facts {
	status, seen := m.core.Status(), m.core.Observations()
	return health.Facts{
		ID: m.id, ElectionTimeout: m.core.Timeouts().Election, Status: &status, Seen: &seen,
	}
}

// Summary returns the core's summary of its status.
func (m *Member[C]) Summary() core.Summary { return m.core.Summary() }

// SeesWrongClock reports whether the core has observed clock skew, or a timestamp in the future.
func (m *Member[C]) SeesWrongClock() bool { return m.core.SeesWrongClock() }

// Asleep reports whether the member is quiescent: it is idle, and neither sends nor expects heartbeats.
func (m *Member[C]) Asleep() bool { return m.core.Asleep() }

// Timeouts returns the timeouts that are currently in effect.
func (m *Member[C]) Timeouts() core.Timeouts { return m.core.Timeouts() }

// Address returns the network address of a peer.
func (m *Member[C]) Address(id raft.PeerID) (addr string, known bool) { return m.core.Address(id) }

// Settled returns the range of log indexes that are both committed and durable.
func (m *Member[C]) Settled() (first, last raft.Index) { return m.core.Settled() }

// SettledEntries implements [core.Core.SettledEntries].
func (m *Member[C]) SettledEntries() []raft.Entry { return m.core.SettledEntries() }

// FirstInMemory implements [core.Core.FirstInMemory].
func (m *Member[C]) FirstInMemory() raft.Index { return m.core.FirstInMemory() }

// DiskFull reports whether the log has too little free space to accept commands.
func (m *Member[C]) DiskFull() bool { return m.core.DiskFull() }

// Backlogged reports whether commands are refused because too many entries can't be compacted yet.
func (m *Member[C]) Backlogged() bool { return m.core.Backlogged() }

// FinalConflict returns an error if the member must stop, because its program conflicts with the group's.
func (m *Member[C]) FinalConflict() error { return m.core.FinalConflict() }

// Comparison reports whether the member wants to start a comparison of the members' states, and whether one is running.
func (m *Member[C]) Comparison() (wanted, running bool) { return m.core.Comparison() }

// Compared returns the log index of the last completed consistency check, in which the members compare hashes of their
// states. A check is complete once its result is in the log.
func (m *Member[C]) Compared() raft.Index { return m.core.Compared() }

// Sizes returns the core's current size counters. See [core.Sizes].
func (m *Member[C]) Sizes() core.Sizes { return m.core.Sizes() }

// Unplaced looks up a proposed command by its ID. Call it only from the [Hooks].Output callback that reports the
// command's log position. The ID is invalid afterwards.
func (m *Member[C]) Unplaced(id uint64) C { return m.commands.Unplaced(id) }

// Footprint adds the memory that the member's event loop uses most to the list l, so that the caller can prefetch it
// into the CPU cache.
func (m *Member[C]) Footprint(l *prefetch.List) {
	prefetch.Add(l, m)
	m.core.Footprint(l)
}
