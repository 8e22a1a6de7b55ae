package replicator

import (
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file handles an entry that is too large for a message. The paper assumes that every entry can be sent. Without
// a snapshot in its place, such an entry would stop the follower forever.

const (
	// largeEntryBytes is the size above which an undeliverable entry makes the leader send a snapshot instead. That
	// would not help for smaller entries, because snapshot chunks have this size too.
	largeEntryBytes = 1 << 20
	// After maxLargeSends failed sends, the leader assumes that an entry exceeds the follower's message size limit. Slow
	// sends don't count: the follower must have reported the entry missing.
	maxLargeSends = 4
)

// largeEntry tracks the attempts to send the follower an entry that may be too large for a message. Only the first such entry
// is tracked. The zero value means that there is none.
type largeEntry struct {
	index raft.Index
	bytes int
	sends int
	// since is when the leader first sent the large entry to the follower.
	since time.Duration
}

func (o Options) fits(bytes int) bool { return o.MaxEntryBytes == 0 || bytes <= o.MaxEntryBytes }

// undeliverable reports whether the entry is too large for the leader's transport, or appears to be for the follower's.
func (e *largeEntry) undeliverable(m Member) bool {
	o := m.Options()
	return !o.fits(e.bytes) || (e.sends >= maxLargeSends && m.Now()-e.since >= o.LargeEntryTimeout)
}

// fitMessage returns the entries to put in a message. ok is false if the first entry fits in no message. If that entry
// is large, fitMessage also counts the attempt to send it.
func (r *Replicator) fitMessage(m Member, entries []raft.Entry) (_ []raft.Entry, ok bool) {
	if len(entries) == 0 {
		return entries, true
	}
	o, index, bytes := m.Options(), entries[0].Index, entries[0].FrameBytes()
	if bytes > largeEntryBytes || !o.fits(bytes) {
		if r.large.index == 0 || index < r.large.index || !o.fits(bytes) {
			r.large = largeEntry{index: index, bytes: bytes, since: m.Now()}
		}
		if index == r.large.index {
			r.large.sends++
		}
	}
	if r.state == Probe && message.FillsMessage(entries, o.MaxEntryBytes) {
		// Omit the entries to leave room in the message for the group's ID. The follower must check that ID before it
		// accepts this leader.
		entries = nil
	}
	return entries, o.fits(bytes)
}

// bypassLarge sends the follower a snapshot instead of its next entry, if that entry is too large to deliver. It
// returns true if no entries should be sent now.
func (r *Replicator) bypassLarge(m Member) bool {
	switch {
	case r.next != r.large.index || !r.large.undeliverable(m):
		return false
	case m.Stateless():
	case r.next <= covered(m.Log()):
		r.startInstall(m)
		return true
	case r.next <= m.Log().Applied():
		r.requestSave(m)
	}
	return !m.Options().fits(r.large.bytes)
}
