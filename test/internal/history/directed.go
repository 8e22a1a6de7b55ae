package history

import (
	"context"
	"errors"
	"iter"
	"time"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// Directed is a [System] with a directory: it places its groups, and mends them by itself. Commands
// and clients know a group by its name, while its members have an id that the system has chosen.
// The state of a group is a [Ledger]. Its members pass each new item to the state machine of the
// [Program], as a decimal number. All methods are called concurrently.
//
// Found is called for the directory, whenever there is none.
type Directed interface {
	System
	// Append adds an item to the group with a name, and returns all items. With a key, the system may
	// send it again.
	Append(ctx context.Context, via raft.PeerID, name raft.GroupID, item int, key bool) ([]int, error)
	// Items returns the items of the group with a name.
	Items(ctx context.Context, via raft.PeerID, name raft.GroupID, mode node.ReadMode) ([]int, error)
	// Tail is a linearizable [Ledger.Tail].
	Tail(ctx context.Context, via raft.PeerID, name raft.GroupID) (Tail, error)
	// Follow follows the ledger's feed.
	Follow(ctx context.Context, via raft.PeerID, name raft.GroupID, prefix string,
		after typed.Cursor) iter.Seq2[typed.Batch[Event], error]
	// Names returns the names that the directory lists, sorted.
	Names(ctx context.Context, via raft.PeerID) ([]raft.GroupID, error)
	// Backup returns what a [Restore] takes.
	Backup(ctx context.Context, via raft.PeerID, name raft.GroupID) ([]byte, error)
	// Release releases the group with a name, if it is held.
	Release(ctx context.Context, via raft.PeerID, name raft.GroupID) error
	// Ready returns the answer of a machine's readiness probe.
	Ready(raft.PeerID) bool

	// Recover lets halted machines continue without all others, as the runbook says. It returns the
	// ids of the groups that it has recovered.
	Recover(survivors []raft.PeerID) ([]raft.GroupID, error)
	// WipeDirectory takes its part of the directory from a halted machine.
	WipeDirectory(raft.PeerID)

	// Directory returns the member of the directory on a machine, or nil.
	Directory(raft.PeerID) *node.Node
	// Stored returns the ids of the groups of which a running machine has data.
	Stored(raft.PeerID) []raft.GroupID
}

// ErrNoGroup is in the error of a [Directed] system that says that a name has no group.
var ErrNoGroup = errors.New("no such group")

// DeadAfter is how long a [Directed] system waits before it replaces a voter.
const DeadAfter = 15 * time.Second

// foundDirectory waits until the directory has all its voters.
func (r *run) foundDirectory() {
	r.directory = &group{name: "the directory"}
	var err error
	r.unlocked(func() { err = r.system.Found("", ids(filter(r.machines, (*machine).runs))) })
	whole := func() bool { r.observe(); return len(r.directory.conf.Incarnations) >= r.Voters }
	if err != nil || !r.await(3*lateness, whole) {
		r.failf(everythingEnds, "the founding of the directory has not ended: %v", err)
	}
}

// aim returns the group and one of its voters that the last operations have hit, or now and then
// others. So faults meet. It returns nil if no group is known to exist.
func (r *run) aim(d dice) (*group, *machine) {
	if g := r.target; g == nil || g.doomed || d.oneIn(4) {
		r.target = pick(d, r.live())
	}
	g := r.target
	if g == nil {
		return nil, nil
	}
	if m := r.victim; m == nil || !g.conf.IsVoter(m.ID) || d.oneIn(2) {
		r.victim = r.machine(pick(d, g.conf.Voters).ID)
	}
	return g, r.victim
}

// anywhere returns a machine that runs, or nil.
func (r *run) anywhere(d dice) *machine { return pick(d, filter(r.machines, (*machine).runs)) }
