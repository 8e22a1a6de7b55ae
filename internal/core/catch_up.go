package core

import (
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/replicator"
)

// This file lets a leader tell whether a lagging peer is catching up, and if not, why. A membership change can then
// wait for a slow peer, but give up on a stuck one.
//
// Lag is measured in time, not in entries, because even a healthy peer is always a round trip behind. In each round,
// the peer must receive the entries that were committed when the round began. It has caught up once a round takes at
// most an election timeout (thesis §4.2.1).
//
// Saving, preparing or verifying a snapshot counts as progress even if no data is sent. Such work has no timeout,
// because its duration is unpredictable.
//
// If an entry is too large for a message, the peer gets a snapshot instead.

const (
	// maxOutruns is how many times log compaction may overtake a new voter before the membership change fails. Each
	// time, the voter needs another snapshot. A second try is worthwhile, because it reuses files from the first and
	// may be faster.
	maxOutruns = 2
	// largeEntryBytes is the size above which an undeliverable entry makes the leader send a snapshot instead. That
	// would not help for smaller entries, because snapshot chunks have this size too.
	largeEntryBytes = 1 << 20
	// After maxLargeSends failed sends, the leader assumes that an entry exceeds the peer's message size limit. Slow
	// sends don't count: the peer must have reported the entry missing.
	maxLargeSends = 4
)

// catchUp holds a leader's measurements of whether a lagging peer is catching up. It supplements the peer's
// [replicator.Progress].
type catchUp struct {
	// probeBase is added to the sequence numbers of AppendEntries probes. The numbers restart at 1 when a peer is
	// removed and added again, so without it a late reply could match a new probe.
	probeBase uint32

	// roundEnd is the index that the peer must reach to finish the current catch-up round (thesis §4.2.1).
	roundEnd   raft.Index
	roundBegan time.Duration
	// fast is set if the last catch-up round took at most an election timeout.
	fast bool

	// gap is how many committed entries the peer lacked at gapAt.
	gap   raft.Index
	gapAt time.Duration
	// slipped is set if the peer fell further behind between the last two measurements, although it was receiving
	// entries.
	slipped bool

	// workedAt is when the leader or the peer was last seen working on a snapshot that the peer needs.
	workedAt time.Duration
	// movedAt is when the peer last received more of the log or of a snapshot, or began to wait for a snapshot.
	movedAt time.Duration
	// match and installed are the peer's match index and received snapshot bytes at movedAt.
	match     raft.Index
	installed int64
	// awaitsSave is set if the peer needs a snapshot that this leader has yet to take.
	awaitsSave bool
	// getsLog is set if the peer is empty, but this leader has failed to take a snapshot for it; see empty_members.go.
	getsLog bool
	// hadFirstSave is set once [Core.allowFirstSave] has lifted the rate limit of snapshots for the peer.
	hadFirstSave bool
	// snapshotBytes is the size of the last snapshot that the peer was told to install.
	snapshotBytes int64
	// outruns counts how often the leader has compacted entries that the peer still needed, since the peer last caught
	// up.
	outruns int

	large largeEntry
}

// largeEntry tracks the attempts to send a peer an entry that may be too large for a message. Only the first such entry
// is tracked. The zero value means that there is none.
type largeEntry struct {
	index raft.Index
	bytes int
	sends int
	// since is when the leader first sent the large entry to the peer.
	since time.Duration
}

// Saving tells the core whether a snapshot of this member's state is being written, and whether it still waits for the state
// machine to finish a batch.
func (c *Core) Saving(now time.Duration, saving, waits bool) {
	c.advance(now)
	c.saving, c.saveWaits = saving, waits
}

// trackCatchUp updates each peer's catchUp record from its replication progress.
func (c *Core) trackCatchUp() {
	commit := c.log.Commit()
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
		if p.Match >= k.roundEnd {
			k.fast = p.Match >= commit || c.now-k.roundBegan <= c.o.ElectionTimeout
			k.roundEnd, k.roundBegan = commit, c.now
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

// keepsPace reports whether a peer's last catch-up round took at most an election timeout, and the current round has
// not exceeded one.
func (c *Core) keepsPace(k *catchUp) bool {
	return k.fast && c.now-k.roundBegan <= c.o.ElectionTimeout
}

// stuck reports whether replication to a peer has made no progress for the catch-up timeout. Work on a snapshot for the
// peer, on either side, counts as progress.
func (c *Core) stuck(p *follower) bool {
	return p.Stuck(c.now, c.times.catchUp) && c.now-p.catchUp.workedAt >= c.times.catchUp
}

// saveFor asks for a snapshot that a peer waits for.
func (c *Core) saveFor(p *follower) {
	if k := &p.catchUp; !k.awaitsSave && p.Match < c.log.Applied() {
		k.awaitsSave, k.movedAt = true, c.now
		c.allowFirstSave(p)
	}
	c.saveAgain()
}

// allowFirstSave exempts a follower's first request from the rate limit of [Core.saveAgain], if the follower is no voter yet.
// That limit lasts as long as a membership change waits, so a change would fail if the leader had just saved a snapshot for
// another follower. An empty voter is exempt too if it waits for the snapshot although the log has its entries.
func (c *Core) allowFirstSave(p *follower) {
	isUrgent := !c.configuration().IsVoter(p.ID) || c.beginsWithSnapshot(p)
	if k := &p.catchUp; isUrgent && !k.hadFirstSave {
		k.hadFirstSave, c.saveAgainAt = true, 0
	}
}

// admitLarge reports whether e fits in a message. If e is large, it also counts the attempt to send e to p.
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

// undeliverable reports whether an entry is too large for this member's transport, or appears to be for the peer's.
func (c *Core) undeliverable(e *largeEntry) bool {
	return !c.fitsMessage(e.bytes) || (e.sends >= maxLargeSends && c.now-e.since >= c.times.largeEntry)
}

// bypassLarge sends a peer a snapshot instead of its next entry, if that entry is too large to deliver. It returns true
// if no entries should be sent now.
func (c *Core) bypassLarge(p *follower) bool {
	k := &p.catchUp
	switch {
	case p.Next != k.large.index || !c.undeliverable(&k.large):
		return false
	case c.stateless():
	case p.Next <= c.log.Covered():
		c.startInstall(p)
		return true
	case p.Next <= c.log.Applied():
		c.saveFor(p)
	}
	return !c.fitsMessage(k.large.bytes)
}

// Hindrance tells an operator what keeps a peer from catching up. It is empty if no cause is known. The text does not
// change while the cause lasts.
type Hindrance string

const (
	hinderedBySave Hindrance = "it waits for a snapshot, which the leader's state machine is still " +
		"saving"
	hinderedByFailedSave Hindrance = "it waits for a snapshot, which the leader fails to take; see " +
		"the leader's log"
	hinderedByDivergence Hindrance = "it needs a snapshot, but the leader's state has diverged; " +
		"start a voter whose state has not"
	hinderedByFiles Hindrance = "it is still receiving, preparing, verifying or syncing the files of a " +
		"snapshot, or waits for other groups of its Host or for the limit of bytes per second; if " +
		"that lasts, check its link, its disk and that limit"
	hinderedByRoom Hindrance = "its disk is full"
	hinderedByLoad Hindrance = "entries are committed faster than it receives them; check its disk " +
		"and its link, or raise Options.Replication.WindowBytes, which is sent in one round trip"
	hinderedByCompaction Hindrance = "more than Options.Snapshot.CatchUpBytes was written while it " +
		"installed a snapshot, so it needs another one; raise CatchUpBytes or BytesPerSecond"
)

// catchUpBlocker returns what keeps a responding peer from catching up, or "".
func (c *Core) catchUpBlocker(p *follower) Hindrance {
	k := &p.catchUp
	idle := c.now-k.movedAt >= c.times.catchUp
	switch {
	case !p.HasReplied || c.now-p.LastReply > c.o.ElectionTimeout:
		return ""
	case c.memberMismatch(p) != "":
		return c.memberMismatch(p)
	case c.withholdsSnapshot(p):
		return hinderedByDivergence
	case k.outruns > 0:
		return hinderedByCompaction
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

// describeCatchUp returns text for an error message: how much of the log or snapshot a lagging peer has, and why it
// lags, if that is known.
func (c *Core) describeCatchUp(peer raft.Peer) string {
	p := c.peer(peer.ID)
	if p.contradicts {
		return fmt.Sprintf("%s at %s has committed entries that this group lacks (keep its directory, and add it with an "+
			"empty one)", peer.ID, peer.Addr)
	}
	if !p.HasReplied {
		advice := "check that it runs at that address, with that ID"
		if c.configuration().Recovery.Term != 0 {
			advice += "; if it has stopped serving because the group was recovered without it, move its directory's " +
				"contents away, and start it empty with BootstrapNever"
		}
		if slices.Contains(c.mismatchedPeers(), peer.ID) {
			advice = "it belongs to another group of the same name; a new member must start with " +
				"an empty directory, must not bootstrap a group, and must not have another group's Options.Origin"
		}
		return fmt.Sprintf("%s at %s has never answered (%s)", peer.ID, peer.Addr, advice)
	}
	how := fmt.Sprintf("has %d of %d entries", p.Match, c.log.Commit())
	if p.State == replicator.Snapshot && !p.catchUp.awaitsSave {
		how = fmt.Sprintf("has %d of %d bytes of a snapshot", p.InstalledBytes, p.Installing.Bytes)
	}
	if h := c.catchUpBlocker(p); h != "" {
		how += " (" + string(h) + ")"
	}
	return fmt.Sprintf("%s at %s %s, was last heard %v ago", peer.ID, peer.Addr, how,
		(c.now - p.LastReply).Round(time.Millisecond))
}
