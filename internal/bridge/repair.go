package bridge

import "github.com/jraft-go/jraft/raft"

// Repair holds the settings with which a cluster repairs itself through package placement. A repair does not remove a
// new replica that is still copying data, however slowly. It leaves that replica to the next plan.
type Repair struct {
	// Proceed is called before each action of a step. An error cancels the step.
	Proceed func(raft.GroupID) error
	// Drained lists the processes that are being emptied of replicas. A repair uses only this list: it neither reads
	// nor propagates the drain records that the Hosts store.
	Drained []raft.PeerID
	// Crashing lists the processes that are in a crash loop.
	Crashing []raft.PeerID
}

// Repairs holds a [Repair]. placement.Cluster embeds it, and it has no exported method.
type Repairs struct{ held *Repair }

func (r *Repairs) repairs() *Repairs { return r }

// RepairsHolder is whatever embeds [Repairs].
type RepairsHolder interface{ repairs() *Repairs }

// SetRepair stores r in h.
func SetRepair(h RepairsHolder, r *Repair) { h.repairs().held = r }

// RepairOf returns the [Repair] that SetRepair stored in h, or nil.
func RepairOf(h RepairsHolder) *Repair { return h.repairs().held }
