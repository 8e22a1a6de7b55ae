package replica

import (
	"context"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// Event is what node.Event documents.
type Event struct {
	Kind    EventKind
	Peer    raft.PeerID
	Status  Status
	Dropped int
}

// EventKind says what has happened.
type EventKind uint8

// The kinds, which node.EventKind documents.
const (
	EventInitial EventKind = iota
	EventLeadership
	EventConfiguration
	EventRemoved
	EventSnapshot
	EventPeerLost
	EventPeerFound
	EventDiskFull
	EventDiskFree
	EventBlocked
	EventUnblocked
	EventStopped
	EventFailed
)

// maxUnreadEvents is how many events wait for a slow reader before it loses the oldest.
const maxUnreadEvents = 64

// Events does the work of node.Node.Events, which documents it.
func (r *Replica) Events(ctx context.Context) iter.Seq[Event] {
	return func(yield func(Event) bool) {
		reader := &eventReader{wake: make(chan struct{}, 1)}
		r.currentView() // not under the lock of the events, which a turn takes
		r.events.add(reader, func() Status { return r.statusAt(r.View()) })
		defer r.events.remove(reader)
		for ctx.Err() == nil {
			e, ok := r.events.next(reader)
			switch {
			case !ok:
				select {
				case <-reader.wake:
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

// eventReader is one loop over [Replica.Events]. The lock of events protects queue and dropped.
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
func (r *Replica) setStatus(s *View) {
	v := &r.events
	v.mu.Lock() // so that a new reader sees each change once: in its first event, or in a later one
	defer v.mu.Unlock()
	before := r.view.Load()
	r.view.Store(s)
	r.host.markDirty()
	r.leader.set(s.Leader)
	newMembers := s.Configuration.Index <= s.Committed && !s.Configuration.Joint() &&
		!s.Configuration.SameMembers(&v.members) // each new leader repeats the configuration
	if newMembers {
		v.members = s.Configuration
	}
	if s.ledTerm() != before.ledTerm() {
		r.opts.Owner.Leads(s.ledTerm())
	}
	if before == nil {
		return
	}
	if s.Removed && !before.Removed {
		r.leader.wake() // callers that wait for a leader must no longer do so
	}
	for _, e := range changes(before, s, newMembers, r.ElectionTimeout()) {
		if e.Kind != EventSnapshot {
			r.host.changes.Add(1)
		}
		switch e.Kind {
		case EventPeerLost:
			r.log.Warn("raft: a member does not answer; the group continues while a majority does",
				"member", string(e.Peer))
		case EventPeerFound:
			r.log.Info("raft: a member answers again", "member", string(e.Peer))
		}
		if len(v.readers) == 0 {
			continue
		}
		e.Status = r.statusAt(s)
		for _, reader := range v.readers {
			reader.push(&e)
		}
	}
}

// endEvents gives all readers their last event.
func (r *Replica) endEvents() {
	v := &r.events
	v.mu.Lock()
	defer v.mu.Unlock()
	v.last = &Event{Kind: EventStopped, Status: r.Status()}
	if r.fault != nil {
		v.last.Kind = EventFailed
	}
	for _, reader := range v.readers {
		reader.push(v.last)
	}
}

// changes returns the events between two statuses, without their status. A peer is lost when it was
// not heard for the time patience.
func changes(
	before, after *View, newMembers bool, patience time.Duration,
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

func (s *View) lost(id raft.PeerID, patience time.Duration) bool {
	return slices.ContainsFunc(s.Peers, func(p core.PeerStatus) bool {
		return p.ID == id && p.LastHeard > patience
	})
}
