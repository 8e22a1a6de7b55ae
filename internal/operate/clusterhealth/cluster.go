// Package clusterhealth gives the one verdict on a cluster that its page, raftctl and its metrics
// show. Any process can give it: it asks all others how their replicas are, and holds the answers
// against its copy of the directory. That needs no quorum, and wakes no group.
//
// It is also where package admin and package cluster meet, so that neither imports the other.
package clusterhealth

import (
	"context"
	"errors"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// ErrRefused marks the error of a command that does not fit the directory.
var ErrRefused = errors.New("the directory refuses")

// Cluster is what an operator needs of one process of a cluster.
type Cluster interface {
	// Host returns what runs the groups.
	Host() *node.Host
	// Pilot returns what runs the directory.
	Pilot() *autopilot.Pilot
	// Call sends a message to [Monitor.Answer] of another process.
	Call(ctx context.Context, to raft.PeerID, message []byte) ([]byte, error)

	// Sync brings the copy of the directory up to date. It needs a quorum.
	Sync(ctx context.Context) error
	// Lists reports whether that copy has a process.
	Lists(id raft.PeerID) bool
	// Stray returns the name that a group would get if it were adopted, and whether it was deleted.
	Stray(id raft.GroupID) (name string, deleted bool)
	// Intent returns the whole copy.
	Intent() Intent
	// Lookup returns the group of a name from that copy, if it is ready.
	Lookup(name string) (adminjson.ClusterGroup, bool)
	// Ready returns why this process is not ready, or nil.
	Ready(ctx context.Context) error
	// RepairStatus returns nil unless this is the process that repairs the cluster.
	RepairStatus() *RepairStatus

	// Create is cluster.Cluster.Create.
	Create(ctx context.Context, name string) error
	// Delete is cluster.Cluster.Delete.
	Delete(ctx context.Context, name string) error
	// Discard is cluster.Cluster.Discard.
	Discard(ctx context.Context, name string) error
	// Stages reports whether all processes know staged groups, which the next four methods are for.
	Stages() bool
	// Reserve keeps names that have no group from getting an empty one, until they are restored.
	Reserve(ctx context.Context, names []string) error
	// Stage founds a group that serves nobody, for a backup that ends at an index.
	Stage(ctx context.Context, name string, last raft.Index) (adminjson.ClusterGroup, error)
	// AwaitsBackup reports whether a replica of such a group has yet to apply its backup.
	AwaitsBackup(replica *node.Node) bool
	// Restored follows the restore of a group. If that is staged, it takes over its name.
	Restored(ctx context.Context, id raft.GroupID) error
	// Adopt enters a running group in the directory, as its leader describes it.
	Adopt(ctx context.Context, leader adminjson.GroupRow) error
	// Drain has all replicas moved off a process; with retire for good.
	Drain(ctx context.Context, id raft.PeerID, retire bool) error
	// DrainLeaders keeps the leaders of groups off a process.
	DrainLeaders(ctx context.Context, id raft.PeerID) error
	// Undrain lets a drained process take replicas and leaders again.
	Undrain(ctx context.Context, id raft.PeerID) error
	// Pause stops or resumes repair and balancing.
	Pause(ctx context.Context, paused bool) error
}

// Intent is what should exist. It belongs to the caller.
type Intent struct {
	Replicas  int // of each group
	Paused    bool
	Processes []adminjson.ClusterProcess // without State and the counts
	// Groups have Name, Group and Replicas, and a State while they are created or deleted.
	Groups []adminjson.ClusterGroup
	// Returned are the names whose groups were taken in after a restore of that name had begun.
	Returned []string
}

// RepairStatus is the status of repair and balancing. Its moves name groups by id.
type RepairStatus struct {
	adminjson.Repair
	Dead        []raft.PeerID `json:"dead,omitempty"`
	Partitioned bool          `json:"blind,omitempty"` // so much is silent that nothing is repaired
}

// Handle gives package admin the Monitor of a cluster without adding to the cluster's API. The
// cluster embeds it, and it has no exported method.
type Handle struct{ held *Monitor }

func (h Handle) monitor() *Monitor { return h.held }

// Holder is whatever embeds a [Handle].
type Holder interface{ monitor() *Monitor }

// Wrap returns the Handle of an Monitor.
func Wrap(o *Monitor) Handle { return Handle{o} }

// Unwrap undoes [Wrap].
func Unwrap(h Holder) *Monitor { return h.monitor() }
