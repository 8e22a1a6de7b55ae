// Package clusterhealth computes a cluster's health for the web page, raftctl and metrics. A process asks all others
// for the status of their replicas, and compares the answers with its copy of the cluster's directory. That needs no
// quorum, and wakes no idle group.
//
// The package also connects packages admin and cluster, so that neither imports the other.
package clusterhealth

import (
	"context"
	"errors"
	"time"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// ErrRefused is wrapped by the error for a rejected change to the cluster's metadata.
var ErrRefused = errors.New("the directory refuses")

// Cluster is the interface through which operator requests reach one process of a cluster.
type Cluster interface {
	// Host returns the Host that runs the groups.
	Host() *node.Host
	// Pilot returns the autopilot of the Raft group that stores the cluster's metadata.
	Pilot() *autopilot.Pilot
	// Call sends a message to [Monitor.Answer] of another process.
	Call(ctx context.Context, to raft.PeerID, message []byte) ([]byte, error)

	// Sync updates the local copy of the cluster's metadata. It needs a quorum.
	Sync(ctx context.Context) error
	// Lists reports whether the process belongs to the cluster, according to locally cached metadata.
	Lists(id raft.PeerID) bool
	// Stray returns the name of a group that is on some disk but missing from the cluster's directory. It also reports
	// whether the group is known to be deleted.
	Stray(id raft.GroupID) (name string, deleted bool)
	// Keeps reports whether the local replica of a deleted group is kept until an operator discards it.
	Keeps(id raft.GroupID) bool
	// Intent returns the desired state of the cluster, from this process's cache.
	Intent() Intent
	// ActiveLabels returns the labels of each process that is not drained, from the local cache. They are read-only.
	ActiveLabels() []map[string]string
	// RefusedQuery names a query for which this process has lately found no replica with a fitting program, or is empty.
	RefusedQuery() string
	// Lookup finds a group by name in the local cache. It returns false unless the group is ready for requests.
	Lookup(name string) (adminjson.ClusterGroup, bool)
	// Ready returns why this process is not ready, or nil.
	Ready(ctx context.Context) error
	// CutOff reports whether this process is unready as a whole, and not just because single groups miss it.
	CutOff(ctx context.Context) bool
	// LastBackup returns the time of the last scheduled backup that this process knows of, or zero.
	LastBackup() time.Time
	// RepairStatus returns nil unless this is the process that repairs the cluster.
	RepairStatus() *RepairStatus

	// Create is cluster.Cluster.Create.
	Create(ctx context.Context, name string) error
	// Delete is cluster.Cluster.Delete.
	Delete(ctx context.Context, name string) error
	// Discard is cluster.Cluster.Discard.
	Discard(ctx context.Context, name string) error
	// Reserve sets group names aside for a restore, so that nobody can create an empty group under them before the
	// restore completes.
	Reserve(ctx context.Context, names []string) error
	// Stage bootstraps the hidden group into which a backup of the named group will be restored. last is the backup's
	// last log index, and bytes is its size, or 0 if that is unknown.
	Stage(ctx context.Context, name string, last raft.Index, bytes int64) (adminjson.ClusterGroup, error)
	// ReserveRoom reserves room for a backup on the members that keep their states on disk, until release is called.
	ReserveRoom(ctx context.Context, g raft.GroupID, members []raft.Peer, bytes int64) (release func(), err error)
	// AwaitsBackup reports whether the replica was created to receive a backup, and has not applied it yet.
	AwaitsBackup(replica *node.Node) bool
	// Restored is called after a backup was restored into a group. A group that was hidden during the restore now
	// becomes visible under its real name.
	Restored(ctx context.Context, id raft.GroupID) error
	// Adopt adds a running group to the cluster's directory, using its leader's report.
	Adopt(ctx context.Context, leader adminjson.GroupRow) error
	// Drain requests that all replicas move off a process. If retire is true, it never gets replicas again.
	Drain(ctx context.Context, id raft.PeerID, retire bool) error
	// DrainLeaders keeps the leaders of groups off a process.
	DrainLeaders(ctx context.Context, id raft.PeerID) error
	// Undrain lets a drained process take replicas and leaders again.
	Undrain(ctx context.Context, id raft.PeerID) error
	// Pause stops or resumes repair and balancing.
	Pause(ctx context.Context, paused bool) error
}

// Intent is a copy of the cluster's desired state. The caller may modify it.
type Intent struct {
	Replicas int // the number of replicas per group
	Paused   bool
	// Processes lists the cluster's processes. The fields State, Replicas and Leaders are not filled in.
	Processes []adminjson.ClusterProcess
	// Groups lists the registered groups. Only the fields Name, Group and Replicas are filled in, plus State for a
	// group that is being created or deleted.
	Groups []adminjson.ClusterGroup
	// Returned lists the names of groups that have reappeared while a restore of their backup is still unfinished.
	Returned []string
}

// RepairStatus is the status of automatic repair and balancing. The entries of Moves identify groups by ID, not by
// name.
type RepairStatus struct {
	adminjson.Repair
	Dead []raft.PeerID `json:"dead,omitempty"`
	// Crashing lists the processes that are in a crash loop.
	Crashing []raft.PeerID `json:"crashing,omitempty"`
	// Restarting lists the processes that restart often.
	Restarting []raft.PeerID `json:"restarting,omitempty"`
	// Partitioned is true if so many processes are silent that repair has stopped.
	Partitioned bool `json:"blind,omitempty"`
}

// Handle lets package admin reach a cluster's [Monitor], which serves operator requests. cluster.Cluster embeds a
// Handle. That adds nothing to the public API, because Handle has no exported methods.
type Handle struct{ held *Monitor }

func (h Handle) monitor() *Monitor { return h.held }

// Holder is implemented by any type that embeds a [Handle].
type Holder interface{ monitor() *Monitor }

// Wrap returns the Handle of a Monitor.
func Wrap(o *Monitor) Handle { return Handle{o} }

// Unwrap undoes [Wrap].
func Unwrap(h Holder) *Monitor { return h.monitor() }
