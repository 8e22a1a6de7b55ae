package bridge

import "github.com/jraft-go/jraft/raft"

// Repair is set if a cluster repairs itself through package placement. It is called before each
// action of a step. An error calls the step off.
//
// Such a run differs in two more ways. It spreads no notice about a process, because the directory
// records those. And it leaves a new replica that works, however slowly, to the next plan.
type Repair func(g raft.GroupID) error

// Repairs holds a [Repair]. placement.Cluster embeds it, and it has no exported method.
type Repairs struct{ held Repair }

func (r *Repairs) repairs() *Repairs { return r }

// RepairsHolder is whatever embeds [Repairs].
type RepairsHolder interface{ repairs() *Repairs }

// SetRepair sets what [RepairOf] returns.
func SetRepair(h RepairsHolder, r Repair) { h.repairs().held = r }

// RepairOf returns what was set, or nil.
func RepairOf(h RepairsHolder) Repair { return h.repairs().held }
