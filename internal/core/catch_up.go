package core

import (
	"fmt"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/replicator"
)

// Catch-up tracking tells a leader whether a peer that is behind is getting closer, and if not,
// what is in the way.
//
// Without it a membership change would give up on a slow but healthy peer, or wait forever for one
// that can't catch up, and an operator would not learn why.
//
// It changes when a new voter counts as caught up, and when a peer is sent a snapshot:
//
//   - Whether a peer has caught up is judged in time, because a far peer that keeps pace is always
//     a round trip behind, however many entries that is. It runs laps: each ends when the peer has
//     what was committed at its start. A lap within an election timeout is fast enough (thesis
//     §4.2.1, where laps are called rounds).
//   - Work counts as progress although no byte arrives: this leader saves the snapshot that the
//     peer waits for, or the peer prepares, verifies or publishes its files. Nobody can tell how
//     long that should take, so it is reported, and not timed out.
//   - An entry that no message can carry is bypassed with a snapshot.

const (
	// maxOutruns is how often the log may be cut under a new voter before it is given up. The second
	// install may well be faster than the first, because it reuses files.
	maxOutruns = 2
	// largeEntryBytes is the size of a chunk of a snapshot. If a smaller entry does not get through, a
	// snapshot would not either.
	largeEntryBytes = 1 << 20
	// maxLargeSends is how often a large entry is sent before the peer's limit is taken to be lower
	// than this member's. Entries are only sent again after the peer has said that it lacks them.
	maxLargeSends = 4
)

// catchUp is what a leader knows of how a peer catches up, beyond its [replicator.Progress].
type catchUp struct {
	// probeBase is added to the numbers of its probes, which begin at 1 with every progress. Otherwise
	// a late answer from before the peer was added again could pass for a new one.
	probeBase uint32

	lapEnd   raft.Index // the index that ends its present lap
	lapBegan time.Duration
	fast     bool // its last lap took an election timeout at most

	gap     raft.Index // how many committed entries it lacked at gapAt
	gapAt   time.Duration
	slipped bool // the gap had grown then, although the peer receives entries

	workedAt      time.Duration // when work on its snapshot was last seen
	movedAt       time.Duration // when it last had more of the log or of a snapshot, or began to wait
	match         raft.Index    // its match index at movedAt
	installed     int64         // the bytes of a snapshot that it had at movedAt
	awaitsSave    bool          // it needs a snapshot that this leader has yet to take
	snapshotBytes int64         // of the last snapshot that it was told to install
	outruns       int           // how often compaction has overtaken it since it last caught up

	large largeEntry
}

// largeEntry is the first large entry that a peer lacks; zero: there is none.
type largeEntry struct {
	index raft.Index
	bytes int
	sends int
	since time.Duration // its first send
}

// Saving reports whether a snapshot of this member's state is being written.
func (c *Core) Saving(now time.Duration, saving bool) {
	c.advance(now)
	c.saving = saving
}

// trackCatchUp brings the records up to date with what the peers have answered.
func (c *Core) trackCatchUp() {
	commit := c.box.Commit()
	for _, p := range c.peers() {
		k := &p.catchUp
		if p.Match > k.match || p.InstalledBytes > k.installed {
			k.movedAt, k.awaitsSave = c.now, false
		}
		k.match, k.installed = p.Match, p.InstalledBytes
		if p.State == replicator.Snapshot {
			k.snapshotBytes = p.Installing.Bytes
		}
		if k.awaitsSave && c.saving {
			k.workedAt = max(k.workedAt, p.LastReply)
		}
		if p.Match >= k.large.index {
			k.large = largeEntry{}
		}
		if p.Match >= k.lapEnd {
			k.fast = p.Match >= commit || c.now-k.lapBegan <= c.o.ElectionTimeout
			k.lapEnd, k.lapBegan = commit, c.now
		}
		if c.keepsPace(k) {
			k.outruns, k.slipped, k.gap, k.gapAt = 0, false, 0, c.now
		} else if c.now-k.gapAt >= c.times.catchUp {
			gap := commit - min(p.Match, commit)
			k.slipped = p.State == replicator.Replicate && k.movedAt > k.gapAt && k.gap > 0 && gap > k.gap
			k.gap, k.gapAt = gap, c.now
		}
	}
}

// keepsPace reports whether a peer's last lap was fast, and the present one may still be.
func (c *Core) keepsPace(k *catchUp) bool {
	return k.fast && c.now-k.lapBegan <= c.o.ElectionTimeout
}

// stuck reports whether a peer has gained nothing for long, and nobody works on its snapshot.
func (c *Core) stuck(p *follower) bool {
	return p.Stuck(c.now, c.times.catchUp) && c.now-p.catchUp.workedAt >= c.times.catchUp
}

// saveFor asks for a snapshot that a peer waits for.
func (c *Core) saveFor(p *follower) {
	if k := &p.catchUp; !k.awaitsSave && p.Match < c.applied {
		k.awaitsSave, k.movedAt = true, c.now
	}
	c.saveAgain()
}

// admitLarge records that an entry is about to be sent, and reports whether a message can carry it.
func (c *Core) admitLarge(p *follower, e *raft.Entry) bool {
	bytes := e.FrameBytes()
	if bytes <= largeEntryBytes && c.fitsMessage(bytes) {
		return true
	}
	large := &p.catchUp.large
	if large.index == 0 || e.Index < large.index || !c.fitsMessage(bytes) {
		*large = largeEntry{index: e.Index, bytes: bytes, since: c.now}
	}
	if e.Index == large.index {
		large.sends++
	}
	return c.fitsMessage(bytes)
}

func (c *Core) fitsMessage(bytes int) bool {
	return c.o.MaxEntryBytes == 0 || bytes <= c.o.MaxEntryBytes
}

// undeliverable reports whether the entry is too large for this member's transport or, as it seems,
// for the peer's.
func (c *Core) undeliverable(e *largeEntry) bool {
	return !c.fitsMessage(e.bytes) || e.sends >= maxLargeSends && c.now-e.since >= c.times.largeEntry
}

// bypassLarge gets a peer past an undeliverable entry, if that is its next one. It reports whether
// no entries are to be sent now.
func (c *Core) bypassLarge(p *follower) bool {
	k := &p.catchUp
	switch {
	case p.Next != k.large.index || !c.undeliverable(&k.large):
		return false
	case c.stateless():
	case p.Next <= c.snapshot.Last.Index:
		c.startInstall(p)
		return true
	case p.Next <= c.applied:
		c.saveFor(p)
	}
	return !c.fitsMessage(k.large.bytes)
}

// Hindrance is what keeps a peer from catching up, in words for an operator; empty: nothing known.
// The text does not change while the cause lasts.
type Hindrance string

const (
	hinderedBySave Hindrance = "it waits for a snapshot, which the leader's state machine is still " +
		"saving"
	hinderedByFailedSave Hindrance = "it waits for a snapshot, which the leader fails to take; see " +
		"the leader's log"
	hinderedByDivergence Hindrance = "it needs a snapshot, but the leader's state has diverged; " +
		"start a voter whose state has not"
	hinderedByFiles Hindrance = "it is still preparing, verifying or syncing the files of a " +
		"snapshot, or waits for other groups of its Host or for the limit of bytes per second; if " +
		"that lasts, check its disk and that limit"
	hinderedByRoom Hindrance = "its disk is full"
	hinderedByLoad Hindrance = "entries are committed faster than it receives them; check its disk " +
		"and its link, or raise Options.Replication.WindowBytes, which is sent in one round trip"
	hinderedByCut Hindrance = "more than Options.Snapshot.CatchUpBytes was written while it " +
		"installed a snapshot, so it needs another one; raise CatchUpBytes or BytesPerSecond"
)

// hindrance returns what keeps a peer from catching up although it answers.
func (c *Core) hindrance(p *follower) Hindrance {
	k := &p.catchUp
	idle := c.now-k.movedAt >= c.times.catchUp
	switch {
	case !p.HasReplied || c.now-p.LastReply > c.o.ElectionTimeout:
		return ""
	case c.misfit(p) != "":
		return c.misfit(p)
	case c.withholdsSnapshot(p):
		return hinderedByDivergence
	case k.outruns > 0:
		return hinderedByCut
	case p.NoRoom:
		return hinderedByRoom
	case c.undeliverable(&k.large):
		return Hindrance(fmt.Sprintf("entry %d of %d bytes does not fit into a message to it, so it "+
			"gets a snapshot once that entry is committed; raise MaxMessageBytes of the transport on all "+
			"members if it is not", k.large.index, k.large.bytes))
	case idle && k.awaitsSave && c.now-k.workedAt < c.times.catchUp:
		return hinderedBySave
	case idle && k.awaitsSave:
		return hinderedByFailedSave
	case idle && p.State == replicator.Snapshot && c.now-k.workedAt < c.o.ElectionTimeout:
		return hinderedByFiles
	case k.slipped && p.State == replicator.Replicate:
		return hinderedByLoad
	}
	return ""
}

// describeCatchUp says how far a peer has got, and what is known of the reason.
func (c *Core) describeCatchUp(peer raft.Peer) string {
	p := c.peer(peer.ID)
	how := fmt.Sprintf("has %d of %d entries", p.Match, c.box.Commit())
	switch {
	case !p.HasReplied:
		how = "has never answered"
	case p.State == replicator.Snapshot && !p.catchUp.awaitsSave:
		how = fmt.Sprintf("has %d of %d bytes of a snapshot", p.InstalledBytes, p.Installing.Bytes)
	}
	if h := c.hindrance(p); h != "" {
		how += " (" + string(h) + ")"
	}
	return fmt.Sprintf("%s at %s %s, was last heard %v ago", peer.ID, peer.Addr, how,
		(c.now - p.LastReply).Round(time.Millisecond))
}
