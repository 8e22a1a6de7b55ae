package health

import "github.com/jraft-go/jraft/raft"

// Headcount counts the voters of one configuration, and those of them that are up.
type Headcount struct {
	Voters int
	Up     int
	// MayLead is the number of voters that are up, and whose priority allows them to become leader.
	MayLead int
}

// Add counts a voter.
func (h *Headcount) Add(priority int, up bool) {
	h.Voters++
	if up {
		h.Up++
		if priority > raft.NeverLeader {
			h.MayLead++
		}
	}
}

// Needed returns how many voters are a majority.
func (h *Headcount) Needed() int { return h.Voters/2 + 1 }

// Spare returns how many more voters can fail, in the worst case, while a leader can still be elected. It is negative
// if none can be elected now.
func (h *Headcount) Spare() int { return min(h.Up-h.Needed(), h.MayLead-1) }
