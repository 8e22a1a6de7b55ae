package bridge

import "github.com/jraft-go/jraft/raft"

// Repair is set if a cluster repairs itself through package placement. Such a run leaves a new
// replica that works, however slowly, to the next plan.
type Repair struct {
	// Proceed is called before each action of a step. An error calls the step off.
	Proceed func(raft.GroupID) error
	// Drained takes the place of the notices about processes, which the run neither heeds nor spreads.
	Drained []raft.PeerID
}

// Repairs holds a [Repair]. placement.Cluster embeds it, and it has no exported method.
type Repairs struct{ held *Repair }

func (r *Repairs) repairs() *Repairs { return r }

// RepairsHolder is whatever embeds [Repairs].
type RepairsHolder interface{ repairs() *Repairs }

// SetRepair sets what [RepairOf] returns.
func SetRepair(h RepairsHolder, r *Repair) { h.repairs().held = r }

// RepairOf returns what was set, or nil.
func RepairOf(h RepairsHolder) *Repair { return h.repairs().held }
