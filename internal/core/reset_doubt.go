package core

import (
	"github.com/jraft-go/jraft/ballotbox"
	"github.com/jraft-go/jraft/raft"
)

// The entry of a reset has a later term than all others, so the member wins against any log. But if
// the reset keeps a quorum of the former voters, no quorum was lost, and nothing need be. So at
// first that entry does not count against a longer log: the member asks for pre-votes with the log
// that it had before, and votes for a candidate that has more. That leader replaces the entry,
// which undoes the reset. This is as safe as if the member had never had the entry: nobody led in
// its term, so it is committed only together with a later one (§5.4.2).
//
// The former voters may be unable to elect anybody, for instance because some have no vote. So the
// reset prevails a while after the first refusal.

// resetPatience is for how many election timeouts a reset gives way: enough for several elections.
const resetPatience = 10

// lastBeforeReset returns the last entry of the log, leaving out resets that still give way.
func (c *Core) lastBeforeReset() raft.LogID {
	last, refusedAt := c.tail.Last(), c.founding.refusedAt
	if c.founded() || refusedAt != 0 && c.now-refusedAt >= resetPatience*c.o.ElectionTimeout {
		return last
	}
	i, former := last.Index, c.configuration()
	for i > c.box.Commit() && i == former.Index && !former.Founded() {
		i--
		former = c.tail.ConfigurationAt(i)
	}
	term, ok := c.tail.TermAt(i)
	imported := last.Term == term+1 // a reset skips terms
	if !ok || imported || !former.Founded() || !ballotbox.Agreed(former, c.configuration().IsVoter) {
		return last
	}
	return raft.LogID{Term: term, Index: i}
}
