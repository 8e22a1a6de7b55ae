package discovery

import (
	"maps"
	"slices"
)

// Only a leader can add a machine, so one link that is cut can keep it out for good. A machine that
// can't do without the leader therefore tells the others whom it misses, and they may have another
// voter lead.

// missedRounds is for how long a machine must have missed a leader that others follow.
const missedRounds = RoundsPerTimeout

// noteMissed looks at the replies of a round. A leader that answers is missed if it has added the
// member, which still does not hear it.
func (a *Agent) noteMissed(replies map[string]Card) {
	var leader string
	if m := a.member; m != nil && m.NeedsLeader && !a.leads() && !a.keptOut {
		for _, addr := range slices.Sorted(maps.Keys(replies)) {
			c := replies[addr]
			own, answers := replies[c.Leader]
			if c.Leader != "" && c.ID != a.o.Self.ID && !a.record.otherGroup(&c.Record) &&
				(!answers || own.Lists > 0 && m.Leader.ID == "") {
				leader = c.Leader
			}
		}
	}
	if leader != a.missedLeader {
		a.missedLeader, a.missedFrom = leader, a.round
	}
}

func (a *Agent) misses() string {
	if a.round-a.missedFrom < missedRounds {
		return ""
	}
	return a.missedLeader
}
