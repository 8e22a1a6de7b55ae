package node

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Event is something that happened to a member or its group, see [Node.Events].
type Event struct {
	Kind EventKind
	Peer raft.PeerID // the other member, for EventPeerLost and EventPeerFound; empty for others
	// Status is this member's status just after the event. It holds the details: the new leader, the
	// new configuration, the snapshot, why the member is blocked or has failed.
	Status Status
	// Dropped is the number of events that this reader has lost immediately before this one, because
	// it was slow.
	Dropped int
}

// EventKind says what has happened.
type EventKind string

// The kinds of events.
const (
	// EventInitial is the first event of every reader, unless the member has ended. Nothing has
	// happened: Status is the state from which the next events start.
	EventInitial EventKind = "initial"
	// EventLeadership: the role, the term or the leader has changed.
	EventLeadership EventKind = "leadership"
	// EventConfiguration: the members, their addresses or priorities have changed. It may also come
	// once after a start, when the member learns that the configuration in its log is committed.
	// Status.Configuration is committed; the joint one in the middle of a change is not reported.
	EventConfiguration EventKind = "configuration"
	// EventRemoved: this member was removed from the group. If it is added again, it reports the
	// configuration that names it.
	EventRemoved EventKind = "removed"
	// EventSnapshot: Status.Snapshot is new. It was taken here, or installed from another member.
	EventSnapshot EventKind = "snapshot"

	// Only a leader reports these. Peer was not heard for an election timeout, or is heard again. A
	// member that no longer leads does not report EventPeerFound: forget its lost peers then.
	EventPeerLost  EventKind = "peer-lost"
	EventPeerFound EventKind = "peer-found"

	// This member's disk has no room for new commands, or has room again. See Status.DiskFull.
	EventDiskFull EventKind = "disk-full"
	EventDiskFree EventKind = "disk-free"

	// This leader can't commit or apply anything, see Status.Blocked; or it can again, or no longer
	// leads.
	EventBlocked   EventKind = "blocked"
	EventUnblocked EventKind = "unblocked"

	// The last event of every reader. The member was stopped, or it has failed: see Status.Fault.
	EventStopped EventKind = "stopped"
	EventFailed  EventKind = "failed"
)

// String returns the event in one line, for logs.
func (e Event) String() string {
	s := &e.Status
	text := fmt.Sprintf("%s %s", s.ID, e.Kind)
	switch e.Kind {
	case EventInitial, EventLeadership:
		leader := string(s.Leader.ID)
		if leader == "" {
			leader = "none"
		}
		text += fmt.Sprintf(" role=%v term=%d leader=%s", s.Role, s.Term, leader)
	case EventConfiguration:
		text += " " + s.Configuration.String()
	case EventSnapshot:
		text += " " + s.Snapshot.Last.String()
	case EventPeerLost, EventPeerFound:
		text += " " + string(e.Peer)
	case EventBlocked:
		text += fmt.Sprintf(" cause=%q", fmt.Sprint(s.Blocked))
	case EventFailed:
		text += fmt.Sprintf(" cause=%q", fmt.Sprint(s.Fault))
	}
	if e.Dropped > 0 {
		text += fmt.Sprintf(" (%d earlier events dropped)", e.Dropped)
	}
	return text
}

// maxUnreadEvents is how many events wait for a slow reader before it loses the oldest.
const maxUnreadEvents = 64

// Events returns what happens to this member, from the moment that the loop over it begins:
//
//	for e := range n.Events(ctx) {
//		log.Println(e)
//		isLeader.Store(e.Status.Role == node.Leader)
//	}
//
// The loop ends after [EventStopped] or [EventFailed], or when ctx ends. There may be several at
// once, and each sees all events. The first event is [EventInitial], so a reader need not ask for
// the status before.
//
// A slow reader never delays the member. When 64 events wait for it, it loses the oldest, see
// [Event].Dropped; the status in each event is complete all the same. What lasts for only a few
// milliseconds may not be reported.
//
// An event may be read late, when another member leads already, so isLeader above is only a hint.
// For a command that only the leader may give, use [ExpectTerm] with the term in Status.
func (n *Node) Events(ctx context.Context) iter.Seq[Event] {
	return func(yield func(Event) bool) {
		r := &eventReader{wake: make(chan struct{}, 1)}
		n.events.add(r, n.Status)
		defer n.events.remove(r)
		for ctx.Err() == nil {
			e, ok := n.events.next(r)
			switch {
			case !ok:
				select {
				case <-r.wake:
				case <-ctx.Done():
				}
			case !yield(e), e.Kind == EventStopped, e.Kind == EventFailed:
				return
			}
		}
	}
}

// events passes what happens to all readers. Nobody holds the lock for long.
type events struct {
	mu      sync.Mutex
	readers []*eventReader
	members raft.Configuration // the newest that is known to be committed
	last    *Event             // nil until the member has ended
}

// eventReader is one loop over [Node.Events]. The lock of events protects queue and dropped.
type eventReader struct {
	wake    chan struct{} // capacity 1
	queue   []*Event      // shared by all readers
	dropped int           // immediately before queue[0]
}

func (r *eventReader) push(e *Event) {
	if len(r.queue) == maxUnreadEvents {
		r.queue = slices.Delete(r.queue, 0, 1)
		r.dropped++
	}
	r.queue = append(r.queue, e)
	select {
	case r.wake <- struct{}{}:
	default: // it has not noticed the one before
	}
}

func (v *events) add(r *eventReader, status func() Status) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.last != nil {
		r.push(v.last)
		return
	}
	r.push(&Event{Kind: EventInitial, Status: status()})
	v.readers = append(v.readers, r)
}

func (v *events) remove(r *eventReader) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if at := slices.Index(v.readers, r); at >= 0 {
		v.readers = slices.Delete(v.readers, at, at+1)
	}
}

// next returns the oldest event that r has not read, if there is one.
func (v *events) next(r *eventReader) (Event, bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(r.queue) == 0 {
		return Event{}, false
	}
	e := *r.queue[0]
	e.Dropped, r.dropped = r.dropped, 0
	r.queue = slices.Delete(r.queue, 0, 1)
	return e, true
}

// setStatus makes s the status, and reports what has changed. Only the loop calls it.
func (n *Node) setStatus(s *Status) {
	v := &n.events
	v.mu.Lock() // so that a new reader sees each change once: in its first event, or in a later one
	defer v.mu.Unlock()
	before := n.status.Load()
	s.fillDeprecatedPeers()
	n.status.Store(s)
	n.leader.set(s.Leader)
	newMembers := s.Configuration.Index <= s.Commit && !s.Configuration.Joint() &&
		!s.Configuration.SameMembers(&v.members) // each new leader repeats the configuration
	if newMembers {
		v.members = s.Configuration
	}
	if before == nil {
		return
	}
	if s.Removed && !before.Removed {
		n.leader.wake() // callers that wait for a leader must no longer do so
	}
	for _, e := range changes(before, s, newMembers, n.electionTimeout()) {
		switch e.Kind {
		case EventPeerLost:
			n.log.Warn("raft: a member does not answer; the group continues while a majority does",
				"member", string(e.Peer))
		case EventPeerFound:
			n.log.Info("raft: a member answers again", "member", string(e.Peer))
		}
		if len(v.readers) == 0 {
			continue
		}
		e.Status = n.Status()
		for _, r := range v.readers {
			r.push(&e)
		}
	}
}

// endEvents gives all readers their last event.
func (n *Node) endEvents() {
	v := &n.events
	v.mu.Lock()
	defer v.mu.Unlock()
	v.last = &Event{Kind: EventStopped, Status: n.Status()}
	if n.fault != nil {
		v.last.Kind = EventFailed
	}
	for _, r := range v.readers {
		r.push(v.last)
	}
}

// changes returns the events between two statuses, without their status. A peer is lost when it was
// not heard for the time patience.
func changes(
	before, after *Status, newMembers bool, patience time.Duration,
) (out []Event) {
	add := func(happened bool, k EventKind) {
		if happened {
			out = append(out, Event{Kind: k})
		}
	}
	add(before.Role != after.Role || before.Term != after.Term || before.Leader.ID != after.Leader.ID,
		EventLeadership)
	add(newMembers, EventConfiguration)
	add(!before.Removed && after.Removed, EventRemoved)
	add(before.Snapshot.Last != after.Snapshot.Last, EventSnapshot)
	for i := range after.Peers {
		p := &after.Peers[i]
		if _, member := after.Configuration.Peer(p.ID); !member {
			continue // it joins or leaves
		}
		lost := p.LastHeard > patience
		if lost != before.lost(p.ID, patience) {
			kind := EventPeerFound
			if lost {
				kind = EventPeerLost
			}
			out = append(out, Event{Kind: kind, Peer: p.ID})
		}
	}
	add(!before.DiskFull && after.DiskFull, EventDiskFull)
	add(before.DiskFull && !after.DiskFull, EventDiskFree)
	add(before.Blocked == nil && after.Blocked != nil, EventBlocked)
	add(before.Blocked != nil && after.Blocked == nil, EventUnblocked)
	return out
}

func (s *Status) lost(id raft.PeerID, patience time.Duration) bool {
	return slices.ContainsFunc(s.Peers, func(p PeerStatus) bool {
		return p.ID == id && p.LastHeard > patience
	})
}
