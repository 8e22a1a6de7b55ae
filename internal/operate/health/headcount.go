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

// Spare returns how many more voters may fail in the worst case. The remaining voters must be a majority, and include a
// voter that may lead. The result is negative if no leader can be elected now.
func (h *Headcount) Spare() int { return min(h.Up-h.Needed(), h.MayLead-1) }
