package liveness

import (
	"slices"
	"sync/atomic"

	"github.com/jraft-go/jraft/internal/prefetch"
	"github.com/jraft-go/jraft/raft"
)

// Links tells one member which peer processes are alive, from the shared [Table]. Only Self and To may be called
// outside the member's goroutine. Links takes no lock unless the list of monitored peers changes.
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
	// Term is the Raft term in which this member and Peer monitor each other by process-level heartbeats, or 0 if they
	// don't. If it is set, the peer is a node.Host at Addr.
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

// Close removes the member from the table. Other processes learn of the removal from a checksum in this process's
// heartbeats. Close is idempotent.
func (l *Links) Close() {
	l.SetWatches(nil)
	l.table.mu.Lock()
	defer l.table.mu.Unlock()
	l.closed = true
	bucket := &l.table.groups[l.bucket()]
	*bucket = slices.DeleteFunc(*bucket, func(other *Links) bool { return other == l })
}

// Announce asks the leaders in other processes to retry their unreachable followers in this process. A member that
// starts without a configuration needs this: it knows nobody to contact, and an idle leader sends no heartbeats.
func (l *Links) Announce() { l.table.joined.Store(true) }

// Greet starts sending process-level heartbeats to a peer, without waiting for the peer to send one first. The caller
// must know that the peer can decode them.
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

// TakeRecheck reports whether a peer process may have stopped running this group, and clears that flag. If so, the
// member must check its peers with a Raft heartbeat.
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
			// All groups share the link, so one group's wrong address must not break it. Replace the address only if
			// the link is down, or the current address came from the peer's heartbeat.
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
