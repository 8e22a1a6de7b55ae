package discovery

import (
	"maps"
	"slices"
)

// Only a leader can add a machine, so a single broken link can keep the machine out forever. A machine that needs the
// leader therefore tells the others which leader it can't reach, so that they can transfer leadership to another voter.

// missedRounds is how long a leader must be unreachable before a machine reports that.
const missedRounds = RoundsPerTimeout

// noteMissed updates missedLeader, the leader that this machine can't reach, from the replies of a round. A leader that
// replies also counts as unreachable if it has added the member, but the member still knows no leader.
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
