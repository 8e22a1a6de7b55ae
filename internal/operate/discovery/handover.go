package discovery

import (
	"maps"
	"slices"
)

// Only the leader can add a machine to the group, so a machine that can't reach the leader might never join. It
// therefore tells the other members, which can then transfer leadership to another voter.

// missedRounds is how many discovery rounds a machine waits before it reports the leader as unreachable.
const missedRounds = RoundsPerTimeout

// noteMissed records in a.missedLeader a leader that peers report, but that this machine can't reach. A leader counts
// as unreachable if it has not replied, or if its Raft messages don't arrive although it has added this member.
func (a *Agent) noteMissed(replies map[string]Card) {
	var leader string
	if m := a.member; m != nil && m.NeedsLeader && !a.leads() && !a.keptOut {
		for _, addr := range slices.Sorted(maps.Keys(replies)) {
			c := replies[addr]
			own, answers := replies[c.Leader]
			if c.Leader != "" && c.ID != a.o.Self.ID && !a.record.otherGroup(&c.Record) &&
				(!answers || (own.Lists > 0 && m.Leader.ID == "")) {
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
