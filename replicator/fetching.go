package replicator

import (
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file gets the entries for the next message. A Replicator never reads the disk. It asks the leader for entries that
// are no longer in memory, and resumes when they arrive.

// nextBatch returns the entries for the next message, up to last. ok is false if there is nothing to send now.
func (r *Replicator) nextBatch(m Member, last raft.Index) (entries []raft.Entry, ok bool) {
	entries = m.Log().Entries(r.next, last, r.flow.batchBytes())
	if r.noRoom {
		// The follower would reject commands. Send only cached entries that precede the first command.
		entries = beforeCommands(entries)
		return entries, len(entries) > 0 || r.state == Probe
	}
	if entries == nil {
		m.Fetch(r.ID, r.next, last, r.flow.batchBytes())
		r.fetching = true
	}
	return entries, entries != nil
}

// RefusesCommands reports whether the follower rejects commands for lack of disk space.
func (r *Replicator) RefusesCommands() bool { return r.noRoom }

// beforeCommands returns the entries before the first command.
func beforeCommands(entries []raft.Entry) []raft.Entry {
	for i := range entries {
		if message.IsCommand(&entries[i]) {
			return entries[:i]
		}
	}
	return entries
}

// OnFetched delivers the entries that [Member.Fetch] asked for, or none if they are no longer in the log. The follower
// may have replied since the request, so OnFetched checks again whether it needs the entries.
func (r *Replicator) OnFetched(m Member, entries []raft.Entry) {
	r.fetching = false
	if len(entries) == 0 || !r.maySend() || r.noRoom || r.needsSnapshot(m) {
		return
	}
	if r.flow.probeEmpty {
		// The follower must first be probed with an empty AppendEntries. Send that now, so that the fetched entries can
		// follow without being read again.
		r.sendEntries(m, nil)
	}
	if r.maySend() && entries[0].Index == r.next {
		r.sendEntries(m, within(entries, r.flow.batchBytes()))
	}
}

// OnFetchFailed sends the newest snapshot in place of the entries from lo on, which can't be read. That snapshot must
// cover entry lo.
func (r *Replicator) OnFetchFailed(m Member, lo raft.Index) {
	r.fetching = false
	if r.state != Snapshot && r.next == lo {
		r.startInstall(m)
	}
}

// within returns the longest prefix of entries that fits in maxBytes, but at least one entry. It is needed because the
// flow-control window may shrink while entries are read from disk.
func within(entries []raft.Entry, maxBytes int) []raft.Entry {
	bytes := 0
	for i := range entries {
		bytes += entries[i].FrameBytes()
		if i > 0 && bytes > maxBytes {
			return entries[:i]
		}
	}
	return entries
}
