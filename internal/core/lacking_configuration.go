package core

import (
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// The configuration at the base of the log is stored only in snapshots. If not even the manifest of
// one that reaches the base can be read, the member is left with an older configuration, or none.
// That still tells it which group it is of, and whom to ask. But it must not count votes by it: a
// majority of former voters may be a minority of the present ones (§6).
//
// So it does not campaign until it knows its configuration again: from a later entry, from the
// leader's snapshot, or from a voter whose log ends within its own. The last is enough for every
// case in which it has to stand in, because a voter with a still shorter log needs the state that
// this member lacks.

// losesConfiguration reports whether no snapshot says which one was in force at the log's base.
func (o *Options) losesConfiguration(s *logmanager.Stored, usable raft.SnapshotMeta) bool {
	return s.Base.Index > max(usable.Last.Index, o.Damaged.Last.Index)
}

// knowsConfiguration reports whether the configuration in force is the newest one of the log,
// compacted entries included.
func (c *Core) knowsConfiguration() bool {
	return !c.baseLost || !c.lacksState() || c.configuration().Index >= c.tail.First()
}

// askForConfiguration asks a candidate whose log is shorter for the configuration that this member
// has lost.
func (c *Core) askForConfiguration(candidate raft.PeerID) {
	if !c.knowsConfiguration() {
		c.send(candidate, &message.AskMembers{Addr: c.o.Addr})
	}
}

// learnConfiguration takes the lost configuration from a peer whose last entry is in this log, or
// is its base. Up to there the two logs are the same (§5.3), and this one has no later
// configuration. It reports whether it did.
func (c *Core) learnConfiguration(from raft.PeerID, b *message.Members) bool {
	term, ok := c.tail.TermAt(b.Last.Index)
	if c.knowsConfiguration() || !ok || term != b.Last.Term || !c.acceptsAsVoter(from) ||
		b.Configuration.Index >= c.tail.First() || b.Configuration.Index < c.configuration().Index {
		return false
	}
	c.tail.SetConfiguration(b.Configuration)
	c.baseLost = false
	return true
}
