package bridge

import (
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Repair is how a run of package placement differs if a cluster repairs itself by it. Its directory
// records the drains, so a process stores only the notice about itself, which ends with its disk.
type Repair struct {
	// Proceed is called before each action of a step, with the time since its last progress. An error
	// calls the step off.
	Proceed func(g raft.GroupID, waited time.Duration) error
	// CopyPatience replaces a shorter Patience while the leader hears a new replica that works.
	CopyPatience time.Duration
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
