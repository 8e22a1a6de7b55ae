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

// Directed is a [System] under test that places and repairs its groups by itself. It lists them in a Raft group,
// the directory group. Clients address a group by name, while its members use an ID that the system chooses.
//
// Each group stores a list of numbers in a [Ledger]. Its members also pass each new number, in decimal, to the state
// machine of the test's [Program].
//
// The test calls System.Found to bootstrap the directory whenever there is none. All methods must be safe for
// concurrent use.
type Directed interface {
	System
	// Append adds an item to the named group, and returns all items. If key is true, it uses an idempotency key, and
	// may retry.
	Append(ctx context.Context, via raft.PeerID, name raft.GroupID, item int, key bool) ([]int, error)
	// Items returns the items of the named group.
	Items(ctx context.Context, via raft.PeerID, name raft.GroupID, mode node.ReadMode) ([]int, error)
	// Tail returns the end of the named group's event feed, using a linearizable read; see [Ledger.Tail].
	Tail(ctx context.Context, via raft.PeerID, name raft.GroupID) (Tail, error)
	// Follow streams the named group's events from a cursor onwards, limited to the keys with the given prefix.
	Follow(ctx context.Context, via raft.PeerID, name raft.GroupID, prefix string,
		after typed.Cursor) iter.Seq2[typed.Batch[Event], error]
	// Names returns the sorted names of the cluster's groups.
	Names(ctx context.Context, via raft.PeerID) ([]raft.GroupID, error)
	// Backup returns a backup of the named group, for a [Restore] command.
	Backup(ctx context.Context, via raft.PeerID, name raft.GroupID) ([]byte, error)
	// Release resumes the timers and outgoing events of a group, if restoring a backup has left them suspended.
	Release(ctx context.Context, via raft.PeerID, name raft.GroupID) error
	// Ready returns the answer of a machine's readiness probe.
	Ready(raft.PeerID) bool
	// Crashing returns the machines that are in a crash loop, according to the health report.
	Crashing(via raft.PeerID) []raft.PeerID
	// Keepers returns the machines that the health report lists as still storing deleted groups.
	Keepers(via raft.PeerID) []raft.PeerID

	// Recover follows the runbook for a lost majority: it forces a recovery on the given stopped machines, and excludes
	// all other machines. It returns the IDs of the recovered groups.
	Recover(survivors []raft.PeerID) ([]raft.GroupID, error)
	// WipeDirectory deletes a stopped machine's replica of the directory group.
	WipeDirectory(raft.PeerID)
	// WipeLog deletes the log that the groups of a stopped machine share.
	WipeLog(raft.PeerID)

	// ReportBackup tells a running machine that a scheduled backup has just succeeded.
	ReportBackup(raft.PeerID) error
	// AsksForBackup reports whether the health report warns that entries since that backup are gone, or only on drained machines.
	AsksForBackup(via raft.PeerID) bool
	// LoggedItems returns the items of a group's commands that "inspect" finds in the directory of a stopped machine.
	LoggedItems(raft.PeerID, raft.GroupID) ([]int, error)

	// Directory returns a machine's member of the directory group, or nil.
	Directory(raft.PeerID) *node.Node
	// Stored returns the ids of the groups of which a running machine has data.
	Stored(raft.PeerID) []raft.GroupID
}

// ErrNoGroup means that no group has the given name. Implementations of [Directed] wrap it.
var ErrNoGroup = errors.New("no such group")

// DeadAfter is how long a machine must be unreachable before the cluster replaces the voters on it.
const DeadAfter = 15 * time.Second

// foundDirectory bootstraps the directory group, and waits for all its voters.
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
