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

// Directed is a [System] with a directory group, which places and repairs the other groups by itself. Commands and
// clients know a group by its name, while its members use a group ID that the system has chosen. The state of a group
// is a [Ledger]. Its members pass each new item to the state machine of the [Program], as a decimal number. All
// methods are called concurrently.
//
// Found is called to bootstrap the directory group whenever there is none.
type Directed interface {
	System
	// Append adds an item to the named group, and returns all items. If key is true, it uses an idempotency key, and
	// may retry.
	Append(ctx context.Context, via raft.PeerID, name raft.GroupID, item int, key bool) ([]int, error)
	// Items returns the items of the named group.
	Items(ctx context.Context, via raft.PeerID, name raft.GroupID, mode node.ReadMode) ([]int, error)
	// Tail is a linearizable [Ledger.Tail].
	Tail(ctx context.Context, via raft.PeerID, name raft.GroupID) (Tail, error)
	// Follow follows the ledger's feed.
	Follow(ctx context.Context, via raft.PeerID, name raft.GroupID, prefix string,
		after typed.Cursor) iter.Seq2[typed.Batch[Event], error]
	// Names returns the names that the directory group lists, sorted.
	Names(ctx context.Context, via raft.PeerID) ([]raft.GroupID, error)
	// Backup returns a backup of the named group, for a [Restore] command.
	Backup(ctx context.Context, via raft.PeerID, name raft.GroupID) ([]byte, error)
	// Release ends the hold on the named group, if there is one.
	Release(ctx context.Context, via raft.PeerID, name raft.GroupID) error
	// Ready returns the answer of a machine's readiness probe.
	Ready(raft.PeerID) bool
	// Crashing returns the machines that the health verdict reports as being in a crash loop.
	Crashing(via raft.PeerID) []raft.PeerID
	// Keepers returns the machines that the health verdict names for keeping replicas of deleted groups.
	Keepers(via raft.PeerID) []raft.PeerID

	// Recover forces a recovery on the halted survivors, without any other machine, as the runbook says. It returns
	// the IDs of the groups that it has recovered.
	Recover(survivors []raft.PeerID) ([]raft.GroupID, error)
	// WipeDirectory deletes a halted machine's replica of the directory group.
	WipeDirectory(raft.PeerID)

	// Directory returns a machine's member of the directory group, or nil.
	Directory(raft.PeerID) *node.Node
	// Stored returns the ids of the groups of which a running machine has data.
	Stored(raft.PeerID) []raft.GroupID
}

// ErrNoGroup is wrapped by the error with which a [Directed] system says that a name has no group.
var ErrNoGroup = errors.New("no such group")

// DeadAfter is how long a [Directed] system waits before it replaces a voter.
const DeadAfter = 15 * time.Second

// foundDirectory bootstraps the directory group, and waits until it has all its voters.
func (r *run) foundDirectory() {
	r.directory = &group{name: "the directory"}
	var err error
	r.unlocked(func() { err = r.system.Found("", ids(filter(r.machines, (*machine).runs))) })
	whole := func() bool { r.observe(); return len(r.directory.conf.Incarnations) >= r.Voters }
	if err != nil || !r.await(3*verdictDelay, whole) {
		r.failf(everythingEnds, "the founding of the directory has not ended: %v", err)
	}
}

// pickTarget returns a group and one of its voters for the next fault. It usually keeps the previous targets, so that
// faults overlap. It returns nil if no group is known to exist.
func (r *run) pickTarget(d dice) (*group, *machine) {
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

// anywhere returns a random running machine, or nil.
func (r *run) anywhere(d dice) *machine { return pick(d, filter(r.machines, (*machine).runs)) }
