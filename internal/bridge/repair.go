package bridge

import "github.com/jraft-go/jraft/raft"

// Repair configures package placement for a cluster's automatic repairs. In this mode, a new replica that catches up
// slowly is not removed, but left for the next repair attempt.
type Repair struct {
	// Proceed is called before each action that the repair takes on a group. If it returns an error, the current step
	// of the repair plan is canceled.
	Proceed func(raft.GroupID) error
	// Drained lists the processes that must be emptied of replicas. It overrides the lists stored on each process,
	// which automatic repairs neither read nor propagate.
	Drained []raft.PeerID
	// Crashing lists the processes that are in a crash loop.
	Crashing []raft.PeerID
}

// Repairs is embedded in placement.Cluster. It lets this module attach [Repair] settings to a Cluster without adding to
// the public API.
type Repairs struct{ held *Repair }

func (r *Repairs) repairs() *Repairs { return r }

// RepairsHolder is implemented by any type that embeds [Repairs].
type RepairsHolder interface{ repairs() *Repairs }

// SetRepair attaches the settings of an automatic repair to h, which is a placement.Cluster.
func SetRepair(h RepairsHolder, r *Repair) { h.repairs().held = r }

// RepairOf returns the [Repair] that SetRepair stored in h, or nil.
func RepairOf(h RepairsHolder) *Repair { return h.repairs().held }
