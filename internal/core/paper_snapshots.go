package core

import (
	"time"

	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/replicator"
)

// This file is log compaction and the InstallSnapshot RPC (§7). The leader only names a snapshot,
// and the follower fetches its chunks outside the core.

// Compaction.

// Saved reports that a snapshot of this member's own state is durable. The log may be compacted up
// to it, except for entries that slow followers are likely to need (§7).
func (c *Core) Saved(now time.Duration, meta raft.SnapshotMeta) {
	c.advance(now)
	invariant.Check(meta.Last.Index <= c.applied, "a snapshot covers what is applied",
		uint64(meta.Last.Index), uint64(c.applied))
	if meta.Last.Index >= c.snapshot.Last.Index { // an equal index replaces a damaged snapshot
		c.setSnapshot(meta)
		for _, p := range c.peers() {
			if k := &p.catchUp; k.awaitsSave && p.State == replicator.Snapshot && !meta.Mark {
				k.awaitsSave, k.movedAt = false, c.now
				c.startInstall(p)
			}
		}
	}
	c.compact()
}

// setSnapshot makes a snapshot the newest one.
func (c *Core) setSnapshot(meta raft.SnapshotMeta) {
	if last := c.snapshot.Last.Index; last > 0 && last < meta.Last.Index {
		c.olderSnapshots = append(c.olderSnapshots, last)
	}
	c.olderSnapshots = c.olderSnapshots[max(len(c.olderSnapshots)+1-max(c.o.KeepSnapshots, 1), 0):]
	c.snapshot, c.unsavedFrom = meta, 0
}

// Covered returns the last index of the newest snapshot.
func (c *Core) Covered() raft.Index { return c.snapshot.Last.Index }

// compact removes the entries that the newest snapshot covers. It keeps the trailing entries, and the entries after
// any snapshot that a peer is still installing, so that the peer won't need another snapshot. A stuck or slow peer
// must not fill this disk, so at most CatchUpBytes are kept for it. On a full disk nothing is kept.
func (c *Core) compact() {
	// Don't compact beyond the applied index. The newest snapshot may be one that was installed after the log had
	// passed it, and then the state machine still needs entries that the snapshot covers.
	to := min(c.snapshot.Last.Index, c.tail.Durable(), c.applied)
	older := c.compactableForOlder(to)
	tail := to - min(to, raft.Index(c.o.TrailingEntries))
	if c.o.TrailingBytes > 0 {
		tail = max(tail, c.tail.Trailing(to, c.o.TrailingBytes))
	}
	if !c.room.full() {
		to = c.keepForInstalls(min(tail, older), tail)
	}
	if to = min(to, c.compactable()); to >= c.tail.First() {
		invariant.Check(to <= c.applied, "only applied entries are compacted",
			uint64(to), uint64(c.applied))
		invariant.Check(to <= c.snapshot.Last.Index, "only what a snapshot covers is compacted",
			uint64(to), uint64(c.snapshot.Last.Index))
		c.tail.Compact(to)
	}
}

// compactableForOlder returns the highest index, at most to, up to which the log can be compacted while the older
// snapshots stay usable.
func (c *Core) compactableForOlder(to raft.Index) raft.Index {
	if len(c.olderSnapshots) == 0 {
		return to
	}
	oldest := min(c.olderSnapshots[0], to)
	if c.o.TrailingBytes > 0 {
		oldest = max(oldest, c.tail.Trailing(to, 4*max(c.o.TrailingBytes, c.snapshot.Bytes)))
	}
	return oldest
}

// keepForInstalls returns the highest index up to which the log can be compacted without removing entries that a peer
// needs after installing its snapshot. The result is at most the argument to. A peer's entries are kept until the peer
// reaches the trailing entries, which begin after the index tail.
func (c *Core) keepForInstalls(to, tail raft.Index) raft.Index {
	least := raft.Index(0) // CatchUpBytes forces compaction up to here
	if limit := c.o.CatchUpBytes; limit > 0 {
		if c.o.CatchUpScales {
			limit = max(limit, c.largestInstall())
		}
		least = min(to, c.tail.Trailing(c.tail.Last().Index, limit))
	}
	for _, p := range c.peers() {
		p.CatchingUp = p.CatchingUp && p.Match < tail
		if !p.CatchingUp || c.stuck(p) {
			continue
		}
		has := p.CompactableTo()
		to = min(to, has)
		if k := &p.catchUp; has < least && has+1 >= c.tail.First() && !k.awaitsSave {
			k.outruns++
		}
	}
	return max(to, least)
}

// largestInstall returns the size of the largest snapshot from which a peer is catching up. A log
// of that size is cheaper to send than another snapshot.
func (c *Core) largestInstall() (bytes int64) {
	for _, p := range c.peers() {
		if p.CatchingUp {
			bytes = max(bytes, p.catchUp.snapshotBytes)
		}
	}
	return bytes
}

// The leader's side of an install.

// startInstall tells a follower that needs compacted entries to install the newest snapshot, which the follower then
// fetches in chunks. The follower waits for the next snapshot if there is none, or if the newest has an earlier life
// ID or a diverged state.
func (c *Core) startInstall(p *follower) {
	if !c.mayBeSentState(p) {
		return
	}
	if end := c.firstToOffer(); c.snapshot.Last.Index < end {
		if c.applied >= end {
			c.saveFor(p)
		}
		return
	}
	invariant.Check(p.Next <= c.snapshot.Last.Index && c.snapshot.Last.Index+1 >= c.tail.First(),
		"the newest snapshot has what the log lacks", uint64(p.Next), uint64(c.snapshot.Last.Index),
		uint64(c.tail.First()))
	p.Install(c.now, c.snapshot)
	c.send(p.ID, &message.InstallSnapshot{Meta: c.snapshot})
}

// repeatInstall tells a follower again which snapshot to install, if that is due. The message may
// have been lost, and the answer reports the progress.
func (c *Core) repeatInstall(p *follower) {
	if !p.InstallDue(c.now, c.o.HeartbeatInterval) {
		return
	}
	if c.replacesInstall(p) && c.stuck(p) {
		p.Install(c.now, c.snapshot) // the log after the old snapshot may be compacted
	}
	p.InstallSent(c.now)
	c.send(p.ID, &message.InstallSnapshot{Meta: p.Installing})
}

// replacesInstall reports whether a follower should switch from the snapshot that it is installing to the newest one.
// A metadata-only snapshot (Mark) would require saving the state again, so it is chosen only if the log after the
// older snapshot is gone.
func (c *Core) replacesInstall(p *follower) bool {
	old := p.Installing.Last.Index
	return c.snapshot.Last.Index > old && (!c.snapshot.Mark || old+1 < c.tail.First())
}

// onInstallSnapshotReply learns how far a follower is with installing a snapshot.
func (c *Core) onInstallSnapshotReply(from raft.PeerID, b *message.InstallSnapshotReply) {
	p := c.answering(from, b.Incarnation)
	if p == nil {
		return
	}
	if b.Failed && b.Last == c.snapshot.Last { // the snapshot is damaged, or has only metadata
		c.saveFor(p)
	}
	switch {
	case b.Done && b.Match <= c.tail.Last().Index:
		if p.Accepted(c.now, b.Match) {
			c.countCommit()
		}
		c.compact()
	case b.Failed && p.State == replicator.Snapshot && p.Installing.Last == b.Last:
		c.startInstall(p)
	case b.Failed && p.State != replicator.Snapshot:
		c.offerSnapshot(from, b.Last.Index)
	default:
		p.InstallProgress(c.now, b.Last, b.Bytes)
		if b.Working && b.Last == p.Installing.Last {
			p.catchUp.workedAt = c.now
		}
	}
}

// The follower's side.

// onInstallSnapshot begins to install the snapshot that the leader names, or reports the progress.
func (c *Core) onInstallSnapshot(from raft.PeerID, b *message.InstallSnapshot) {
	m := &b.Meta
	if m.Last.Index == 0 || m.Last.Term > c.term() || m.Configuration.Validate() != nil {
		return
	}
	if c.contradicts(from, &message.AppendEntries{Prev: m.Last}) {
		c.dropMessage(from, contradiction)
		return
	}
	c.acceptLeader(from, false)
	if i := m.Last.Index; i <= c.box.Commit() && !c.suppliesState(i) {
		c.answerInstalled(from, m.Last)
		return
	}
	addr, known := c.Address(from)
	if !known { // for a new member, only the snapshot has the leader's address
		p, _ := m.Configuration.Peer(from)
		addr = p.Addr
	}
	// The install waits until the term is durable, for the reason given at dispatchCommitted. It also waits while the
	// disk hangs, because the leader sends more entries after each install, and those entries would pile up in memory.
	// The leader will repeat its InstallSnapshot.
	if c.termDurable() && !c.writeStalled(c.o.ElectionTimeout) && !c.hangsAtBound() &&
		(c.installing.From != from || c.installing.Addr != addr || c.installing.Meta.Last != m.Last) {
		c.installing, c.installedBytes = Install{From: from, Addr: addr, Meta: *m}, 0
		install := c.installing
		c.out.Install = &install
	}
	c.send(from, &message.InstallSnapshotReply{
		Last: m.Last, Bytes: c.installedBytes, Working: c.installWorked,
	})
	c.installWorked = false
}

// answerInstalled tells the leader that this member has every entry that a snapshot covers. Committed entries match
// the log of every leader (§5.4).
func (c *Core) answerInstalled(to raft.PeerID, last raft.LogID) {
	match := c.box.Commit()
	reply := &message.InstallSnapshotReply{Last: last, Done: true, Match: match}
	if match <= c.durableInTerm() {
		c.send(to, reply)
	} else {
		c.sendWhenDurable(to, reply)
	}
}

// InstallProgress reports how many bytes of the snapshot have been received so far. The host also
// calls it, with the same number, while it works on the files of the snapshot.
func (c *Core) InstallProgress(now time.Duration, last raft.LogID, bytes int64) {
	c.advance(now)
	if c.installing.Meta.Last == last {
		c.installedBytes, c.installWorked = bytes, true
	}
}

// Installed ends an [Install]: the snapshot is complete, verified, durable and published. If ok is
// false it is not available, and the leader is asked to name another one.
//
// Invariant: the snapshot is published before the log is reset to it. A member can therefore restart after a crash at
// any moment, because logmanager.NewTail resets a log that does not reach the newest snapshot. So the entries that
// the snapshot covers may be acknowledged at once.
func (c *Core) Installed(now time.Duration, meta raft.SnapshotMeta, ok bool) {
	c.advance(now)
	from := c.installing.From
	if c.installing.Meta.Last == meta.Last {
		c.installing, c.installedBytes = Install{}, 0
	}
	if !ok {
		if from != "" && from == c.leader {
			c.send(from, &message.InstallSnapshotReply{Last: meta.Last, Failed: true})
		}
		return
	}
	if meta.Last.Index > c.snapshot.Last.Index {
		c.setSnapshot(meta)
	}
	if i := meta.Last.Index; i <= c.box.Commit() && !c.suppliesState(i) {
		c.compact()
		return // replication has overtaken the snapshot
	}
	if term, ok := c.tail.TermAt(meta.Last.Index); !ok || term != meta.Last.Term {
		invariant.Check(c.role != Leader, "a leader has everything that is committed (§5.4)",
			uint64(meta.Last.Index), uint64(c.tail.Last().Index))
		c.noteLacked(c.tail.Last().Index, meta.Last.Index)
		c.tail.Reset(meta)
	} else if c.suppliesState(meta.Last.Index) {
		c.tail.SetConfiguration(meta.Configuration)
	}
	c.box.Learn(meta.Last.Index)
	invariant.Check(c.dispatched < meta.Last.Index, "a restored snapshot has later entries",
		uint64(c.dispatched), uint64(meta.Last.Index))
	c.verified = max(c.verified, meta.Last.Index)
	c.noteDispatched(meta.Last.Index, 0)
	restore := meta
	c.out.Restore = &restore
	if (c.role == PreCandidate || c.role == Candidate) && !c.electable() {
		c.setRole(Follower, "", nil) // the snapshot's configuration bars this member from leading
	}
	if c.leader != "" && c.leader != c.o.ID {
		c.answerInstalled(c.leader, meta.Last)
	}
}

// abortInstall ends an install that is no longer needed.
func (c *Core) abortInstall() {
	if c.installing.From != "" {
		c.installing, c.installedBytes = Install{}, 0
		c.out.Install = &Install{}
	}
}
