package core

import (
	"fmt"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// This file lets a member start although its newest snapshot is damaged, and the log no longer has the entries to
// rebuild the state. The member asks the leader for a snapshot.
//
// Without this, one bad file would cost the group a voter, with its votes and its log.
//
// It changes two decisions of the paper: until the member has installed a snapshot, it applies nothing and does not
// lead. As a leader it could serve neither reads nor snapshots. The exception is when no other voter can win, because
// this member's log is the longest. It then leads without accepting commands, brings another voter up to date, and
// transfers leadership (interim_leader.go).
//
// The member still votes and acknowledges entries, because neither depends on the state machine. Its term and vote are
// intact. Each entry that it acknowledged is either in its log, or was compacted and so is committed. It therefore
// refuses the same candidates as before (§5.4.1), and no quorum loses an entry. This also holds if it crashed between
// receiving the snapshot and resetting its log, because it had then acknowledged nothing after the snapshot.

// lacksState reports whether the log no longer has the next entry that the state machine needs.
func (c *Core) lacksState() bool { return c.dispatched+1 < c.tail.First() }

// suppliesState reports whether a snapshot up to i has the state that this member lacks.
func (c *Core) suppliesState(i raft.Index) bool { return c.lacksState() && i+1 >= c.tail.First() }

// start returns the metadata of the snapshot from which the log continues at startup. Normally that is the newest
// undamaged snapshot, which the caller passes in. If the log was compacted beyond that snapshot, start returns the last
// entry and configuration of the damaged snapshot, as far as they are known.
func (o *Options) start(s *logmanager.Stored, usable raft.SnapshotMeta) raft.SnapshotMeta {
	if s.Base.Index <= usable.Last.Index {
		return usable
	}
	if o.Damaged.Last.Index >= s.Base.Index {
		return o.Damaged
	}
	newest := usable.Configuration
	if o.Damaged.Configuration.Index > newest.Index {
		newest = o.Damaged.Configuration
	}
	return raft.SnapshotMeta{Last: s.Base, Configuration: newest}
}

// errStateLost returns the error for a group's only voter that has lost its state, which no other member can restore.
func errStateLost(usable, first raft.Index, damaged raft.SnapshotMeta) error {
	what, repair := "the newest snapshot", "the snapshot back from a copy of the directory"
	if damaged.Mark {
		what, repair = "the state of the state machine", "the data of the state machine back"
	}
	return fmt.Errorf("%w: %s is damaged or missing, and this is the group's only voter: its state "+
		"is lost after entry %d, and the log begins with entry %d; put %s, or create a new group from "+
		"a backup", raft.ErrCorrupt, what, usable, first, repair)
}

// askForState asks the leader for a snapshot to replace this member's damaged one. It asks with each heartbeat until
// an install from the current leader begins, because an earlier leader may be gone for good.
func (c *Core) askForState() {
	if c.lacksState() && c.installing.From != c.leader && c.leader != "" {
		term, _ := c.tail.TermAt(c.tail.First() - 1)
		c.send(c.leader, &message.InstallSnapshotReply{
			Failed: true, Last: raft.LogID{Term: term, Index: c.tail.First() - 1},
		})
	}
}

// offerSnapshot answers a follower that has the log, but lacks the state up to index i. If the newest snapshot does
// not cover i, this member takes another, and the follower asks again. Such snapshots are rate-limited, so that a
// faulty peer can't cause them constantly.
func (c *Core) offerSnapshot(to raft.PeerID, i raft.Index) {
	switch i = max(i, c.firstToOffer()); {
	case c.o.Witness:
	case c.snapshot.Last.Index >= i:
		c.send(to, &message.InstallSnapshot{Meta: c.snapshot})
	case c.box.Commit() >= i:
		c.saveAgain()
	}
}

// saveAgain asks for a snapshot that followers can install.
func (c *Core) saveAgain() {
	if c.now >= c.saveAgainAt && !c.stateless() {
		c.out.Save, c.saveAgainAt = true, c.now+c.times.saveAgain
	}
}

// A damaged snapshot can also cost a member its configuration, because a compacted configuration is stored only in
// snapshot manifests. The member is then left with an older configuration, or none. An older one still identifies the
// group, and names peers to ask. But the member must not count votes with it: a majority of the former voters may be a
// minority of the present ones (§6).
//
// So the member does not campaign until it learns the configuration again: from a later entry, from the leader's
// snapshot, or from a voter whose last entry is in this member's log. Without a leader only such a voter can help, and
// that is enough. This member would lead only to bring another voter up to date, and a voter that is even further
// behind would need a snapshot, which this member can't send.

// losesConfiguration reports whether no snapshot records the configuration at the base of the log.
func (o *Options) losesConfiguration(s *logmanager.Stored, usable raft.SnapshotMeta) bool {
	return s.Base.Index > max(usable.Last.Index, o.Damaged.Last.Index)
}

// knowsConfiguration reports whether this member's configuration is the newest in its log, including compacted
// entries. It may not be if the snapshot that stored the configuration is lost.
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

// learnConfiguration restores this member's lost configuration from a peer's, and reports whether it did. The peer's
// last entry must be in this member's log, or be the base of that log. Then the two logs match up to that entry
// (§5.3), and this member's log has no later configuration.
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
