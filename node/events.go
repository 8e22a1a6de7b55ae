package node

import (
	"context"
	"fmt"
	"iter"

	"github.com/jraft-go/jraft/internal/engine/replica"
	"github.com/jraft-go/jraft/raft"
)

// Event is something that happened to a member or its group, see [Node.Events].
type Event struct {
	Kind EventKind
	Peer raft.PeerID // the other member, for EventPeerLost and EventPeerFound; empty for others
	// Status is this member's status just after the event. It holds the event's details, such as the new leader, or why
	// the member has failed.
	Status Status
	// Dropped is the number of events that this reader has lost immediately before this one, because
	// it was slow.
	Dropped int
}

// EventKind says what has happened.
type EventKind string

// The kinds of events.
const (
	// EventInitial is the first event that [Node.Events] yields, unless the member has stopped or failed. It reports no
	// change, and only carries the current Status.
	EventInitial EventKind = "initial"
	// EventLeadership reports that the role, the term or the leader has changed.
	EventLeadership EventKind = "leadership"
	// EventConfiguration reports that the members, their addresses or their priorities have changed. It may also come
	// once after a start, when the member learns that the configuration in its log is committed. Status.Configuration
	// is committed; the joint configuration in the middle of a change is not reported.
	EventConfiguration EventKind = "configuration"
	// EventRemoved reports that this member was removed from the group. If it is added again, an EventConfiguration
	// follows.
	EventRemoved EventKind = "removed"
	// EventSnapshot reports a new Status.Snapshot, which was taken here or installed from another member.
	EventSnapshot EventKind = "snapshot"

	// EventPeerLost reports that Peer has been silent for an election timeout, and EventPeerFound that it answers
	// again. Only a leader reports them. A member that stops leading does not report EventPeerFound, so forget its lost
	// peers then.
	EventPeerLost  EventKind = "peer-lost"
	EventPeerFound EventKind = "peer-found"

	// EventDiskFull reports that this member's disk has no space for new commands, and EventDiskFree that it has
	// space again. See Status.DiskFull.
	EventDiskFull EventKind = "disk-full"
	EventDiskFree EventKind = "disk-free"

	// EventBlocked reports that this leader can't commit or apply anything; see Status.Blocked. EventUnblocked reports
	// that it can again, or no longer leads.
	EventBlocked   EventKind = "blocked"
	EventUnblocked EventKind = "unblocked"

	// EventStopped or EventFailed is the last event of every reader. For the cause of a failure, see Status.Fault.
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

// Events returns what happens to this member, from the moment that the loop over it begins:
//
//	for e := range n.Events(ctx) {
//		log.Println(e)
//		isLeader.Store(e.Status.Role == node.Leader)
//	}
//
// The loop ends after [EventStopped] or [EventFailed], or when ctx ends. Several loops may run at once, and each sees
// all events. The first event is [EventInitial], so a reader need not ask for the status before.
//
// A slow reader never delays the member. When 64 events are queued for it, the oldest is dropped; see [Event].Dropped.
// The status in each event is still complete. A condition that lasts for only a few milliseconds may not be reported.
//
// An event may be read late, when another member leads already, so isLeader above is only a hint. For a command that
// only the leader may propose, use [ExpectTerm] with the term in Status.
//
// A witness can't do leader-only work, so the role in its events is never [Leader]. While it is the interim leader, the
// role is [Follower], and Status.Leader is the witness itself.
func (n *Node) Events(ctx context.Context) iter.Seq[Event] {
	return func(yield func(Event) bool) {
		for e := range n.replica.Events(ctx) {
			s := n.statusOf(&e.Status)
			s.unshare()
			if n.opts.Witness && s.Role == Leader {
				s.Role = Follower
			}
			if !yield(Event{eventKinds[e.Kind], e.Peer, s, e.Dropped}) {
				return
			}
		}
	}
}

var eventKinds = [...]EventKind{
	replica.EventInitial: EventInitial, replica.EventLeadership: EventLeadership,
	replica.EventConfiguration: EventConfiguration, replica.EventRemoved: EventRemoved,
	replica.EventSnapshot: EventSnapshot,
	replica.EventPeerLost: EventPeerLost, replica.EventPeerFound: EventPeerFound,
	replica.EventDiskFull: EventDiskFull, replica.EventDiskFree: EventDiskFree,
	replica.EventBlocked: EventBlocked, replica.EventUnblocked: EventUnblocked,
	replica.EventStopped: EventStopped, replica.EventFailed: EventFailed,
}
