package bridge

import "github.com/jraft-go/jraft/raft"

// Repair holds the settings that a cluster passes to package placement when it repairs its groups automatically. With
// these settings, placement never removes a new replica for catching up too slowly. It leaves that replica to the next
// round of repairs.
type Repair struct {
	// Proceed is called before each action that the repair takes on a group. If it returns an error, the current step
	// of the repair plan is canceled.
	Proceed func(raft.GroupID) error
	// Drained lists the processes that are being emptied of replicas. An automatic repair relies on this list alone. It
	// neither reads nor propagates the similar lists that the individual processes store.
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
