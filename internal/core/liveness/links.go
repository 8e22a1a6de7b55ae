package liveness

import (
	"slices"
	"sync/atomic"

	"github.com/jraft-go/jraft/internal/prefetch"
	"github.com/jraft-go/jraft/raft"
)

// Links is one member's view of the [Table]. Any goroutine may call Self and To, but only the member's goroutine may
// call the other methods. Links takes no lock unless the member's watches change.
type Links struct {
	table   *Table
	group   raft.GroupID
	hash    uint64
	recheck atomic.Bool

	// The fields below are written only while table.mu is held.
	watches        []Watch
	queued, closed bool
}

// Watch is a member's request to be woken when the state of the link to a peer changes.
type Watch struct {
	Peer raft.PeerID
	// Term is the Raft term for which this member and Peer have agreed to detect failures through the heartbeats
	// between their Hosts, or 0 if they have not. A nonzero Term implies that the peer is a Host at Addr.
	Term raft.Term
	Addr string
}

// Join adds a member. It must be followed by [Links.Close], however the member ends.
func (t *Table) Join(group raft.GroupID) *Links {
	l := &Links{table: t, group: group, hash: hashOf(string(group))}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.groups[l.bucket()] = append(t.groups[l.bucket()], l)
	return l
}

// Close removes the member from the table. Peer Hosts notice the removal, because it changes the checksum of groups in
// this Host's heartbeats. Close is idempotent.
func (l *Links) Close() {
	l.SetWatches(nil)
	l.table.mu.Lock()
	defer l.table.mu.Unlock()
	l.closed = true
	bucket := &l.table.groups[l.bucket()]
	*bucket = slices.DeleteFunc(*bucket, func(other *Links) bool { return other == l })
}

// Announce asks the leaders on all peer Hosts to send a heartbeat to each follower in this process that they believe to
// be down. A member calls it when it starts without a configuration, because it does not know whom to contact, and an
// idle leader sends no heartbeats.
func (l *Links) Announce() { l.table.joined.Store(true) }

// Greet starts sending Host heartbeats to a peer that has sent none, so that the link comes up if the peer is running.
// The caller must know that the peer can decode Host heartbeats.
func (l *Links) Greet(peer raft.Peer) {
	t := l.table
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.ensurePeer(peer.ID); !p.isHost {
		p.isHost, p.addr, p.unwatchedAt = true, peer.Addr, t.now
	}
}

// Self returns the state of the member's own process.
func (l *Links) Self() *Self { return l.table.Self() }

// To returns an immutable snapshot of the link to a peer. It never returns nil.
func (l *Links) To(id raft.PeerID) *Link {
	if p := l.table.peer(id); p != nil {
		return p.published.Load()
	}
	return &unknown
}

// TakeRecheck reports whether this member must check on its peers with a Raft heartbeat, and clears the flag. The flag
// is set when a peer's Host may no longer list this group, so that the Host's heartbeats say nothing about the peer.
func (l *Links) TakeRecheck() bool { return l.recheck.Load() && l.recheck.Swap(false) }

// SetWatches sets the peers whose state changes wake this member, one Watch per peer, and reports whether the list has
// changed. If so, the caller should call [Links.To] again, because earlier results may be outdated. SetWatches copies
// the slice.
func (l *Links) SetWatches(watches []Watch) bool {
	if l.closed || slices.Equal(l.watches, watches) {
		return false
	}
	t := l.table
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, watch := range l.watches {
		p := t.peer(watch.Peer)
		p.watches, p.unwatchedAt = p.watches-1, t.now
		if watch.Term != 0 {
			p.digest.toggle(l, watch.Term)
		}
	}
	l.watches = append(l.watches[:0], watches...)
	for _, watch := range l.watches {
		p := t.ensurePeer(watch.Peer)
		p.watches++
		if watch.Term != 0 {
			p.isHost = true
			p.digest.toggle(l, watch.Term)
			// All groups share one link to the peer, so a wrong address in one group must not break it. Adopt the
			// group's address only if the link is down anyway, or uses an address that the peer merely reported for
			// itself.
			if watch.Addr != "" && (!p.link.Up || p.selfNamed) {
				p.addr, p.selfNamed = watch.Addr, false
			}
		}
	}
	return true
}

// watch returns the member's subscription to changes of the link to a peer, or nil.
func (l *Links) watch(id raft.PeerID) *Watch {
	for i := range l.watches {
		if l.watches[i].Peer == id {
			return &l.watches[i]
		}
	}
	return nil
}

// Footprint adds the memory of l to list, for prefetching into the CPU cache.
func (l *Links) Footprint(list *prefetch.List) {
	prefetch.Add(list, l)
	prefetch.AddSlice(list, l.watches)
}
