package discovery

import (
	"maps"
	"slices"
)

// Only the leader can add a machine to the group, so a broken link between the two could keep the machine out forever.
// A machine that can't reach the leader therefore reports that to the other members, so that they can transfer
// leadership to another voter.

// missedRounds is how long a leader must be unreachable before a machine reports that.
const missedRounds = RoundsPerTimeout

// noteMissed sets a.missedLeader if the replies of a round name a leader that this machine can't reach. Either that
// leader has not replied itself, or its Raft messages don't arrive: it has added the local member, which still knows no
// leader.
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
