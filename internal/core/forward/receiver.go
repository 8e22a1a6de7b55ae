package forward

import (
	"cmp"
	"errors"
	"slices"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Receiver has the batches that were forwarded to a leader in its term. It hands out each at most
// once, and in the order of their numbers.
type Receiver struct {
	members []*member // the first has waited longest for room
	past    pastSenders
}

// pastSenders has the last batch of each Sender whose replies are no longer kept. Copies of its
// batches may still arrive, for as long as the term lasts.
type pastSenders map[senderID]uint64

type senderID struct {
	member raft.PeerID
	sender uint64
}

// maxPastSenders bounds them, at a few megabytes. A leader that has reached it ends its term.
const maxPastSenders = 1 << 16

// Why a batch is not received.
var (
	ErrWindow         = errors.New("it has more batches of commands in flight than it may")
	ErrTooManySenders = errors.New("too many processes have forwarded commands in this term")
)

// add keeps the numbers of some starts of a member.
func (p *pastSenders) add(member raft.PeerID, starts []batchReplies) {
	if *p == nil {
		*p = pastSenders{}
	}
	for _, list := range starts {
		last := list[len(list)-1]
		(*p)[senderID{member, last.Sender}] = last.Seq
	}
}

// Append appends a member's batch to the leader's log, and returns the reply that it has sent. It
// returns nil if the batch has to wait.
type Append func(from raft.PeerID, b *message.Propose) *message.ProposeReply

// Receive takes a batch from a member of the configuration, or a question about one. It returns the
// reply if the batch was answered before, or is lost. A new batch is appended in the order of its
// number.
func (r *Receiver) Receive(
	from raft.PeerID, b *message.Propose, conf *raft.Configuration, windowBytes int, log Append,
) (*message.ProposeReply, error) {
	if b.Unanswered >= MaxInFlight || uint64(b.Unanswered) > b.Seq {
		return nil, ErrWindow
	}
	m := r.member(from, conf)
	switch at, taken := m.start(b.Sender); {
	case b.Seq <= r.past[senderID{from, b.Sender}]: // taken long ago; nobody waits for the reply
	case at < 0 && len(r.past) >= maxPastSenders:
		return nil, ErrTooManySenders
	case at >= 0 && b.Seq <= taken:
		for _, reply := range m.starts[at] {
			if reply.Seq == b.Seq {
				return reply.expand(), nil
			}
		}
	case len(b.Commands) > 0:
		m.hold(b, windowBytes)
		r.take(m, log)
	case !m.holds(b):
		return &message.ProposeReply{Sender: b.Sender, Seq: b.Seq}, nil // it was lost
	}
	return nil, nil
}

// take appends a member's waiting batches that are next in order, while there is room.
func (r *Receiver) take(m *member, log Append) (took bool) {
	for {
		at := slices.IndexFunc(m.waiting, m.isNext)
		if at < 0 {
			return took
		}
		b := m.waiting[at]
		reply := log(m.id, b)
		if reply == nil {
			return took
		}
		m.waiting = slices.Delete(m.waiting, 0, at+1) // the sender has given up those before it
		m.remember(b, reply, &r.past)
		took = true
	}
}

// TakeWaiting appends the batches for which there is room now. The member that goes first rotates,
// because one window may fill all the room.
func (r *Receiver) TakeWaiting(conf *raft.Configuration, log Append) {
	first := -1
	for i, m := range r.members {
		if _, listed := conf.Peer(m.id); listed && r.take(m, log) && first < 0 {
			first = i
		}
	}
	if first >= 0 {
		m := r.members[first]
		r.members = append(slices.Delete(r.members, first, first+1), m)
	}
}

// Waiting reports whether a batch waits for nothing but room.
func (r *Receiver) Waiting(conf *raft.Configuration) bool {
	return slices.ContainsFunc(r.members, func(m *member) bool {
		_, listed := conf.Peer(m.id)
		return listed && slices.ContainsFunc(m.waiting, m.isNext)
	})
}

// Idle reports whether no batch waits at all.
func (r *Receiver) Idle() bool {
	return !slices.ContainsFunc(r.members, func(m *member) bool { return len(m.waiting) > 0 })
}

// member returns what is known of a member's batches. The replies to removed members are dropped
// only when there are as many as members: one may come back, and ask for them.
func (r *Receiver) member(id raft.PeerID, conf *raft.Configuration) *member {
	if at := slices.IndexFunc(r.members, func(m *member) bool { return m.id == id }); at >= 0 {
		return r.members[at]
	}
	if len(r.members) >= 2*len(conf.Members()) {
		r.members = slices.DeleteFunc(r.members, func(m *member) bool {
			_, listed := conf.Peer(m.id)
			if !listed {
				r.past.add(m.id, m.starts)
			}
			return !listed
		})
	}
	m := &member{id: id}
	r.members = append(r.members, m)
	return m
}

// Sizes counts what a Receiver remembers.
type Sizes struct{ Members, Starts, Replies, Waiting int }

// Sizes returns the counts, summed over all members.
func (r *Receiver) Sizes() Sizes {
	s := Sizes{Members: len(r.members)}
	for _, m := range r.members {
		s.Starts, s.Waiting = s.Starts+len(m.starts), s.Waiting+len(m.waiting)
		for _, list := range m.starts {
			s.Replies += len(list)
		}
	}
	return s
}

// Shrink frees the spare room of its lists.
func (r *Receiver) Shrink() {
	for _, m := range r.members {
		m.waiting = slices.Concat(m.waiting)
	}
}

// member is what a leader knows of the batches that one member has forwarded in this term.
type member struct {
	id raft.PeerID
	// After a restart a member forwards under another Sender. Batches of its earlier self may still be
	// in flight, and arrive in any order, so each start is remembered. The last one heard is last.
	starts []batchReplies
	// waiting are batches of one Sender, by Seq, that wait for room or for the batch before them.
	waiting []*message.Propose
}

// batchReplies answer the last batches of one Sender, by Seq: all that it may still ask for, and at
// least one.
type batchReplies []keptReply

// MaxStarts is for how many starts of a member the replies are kept.
const MaxStarts = 64

// maxUnanswered bounds the commands in the earlier replies to one Sender. It is twice what a member
// accepts at a time, so only a sender that breaks the protocol loses any.
const maxUnanswered = 1 << 16

// start returns the place of a sender in starts, and the last batch taken from it; -1 and 0: none.
func (m *member) start(sender uint64) (at int, taken uint64) {
	for i, list := range slices.Backward(m.starts) {
		if last := list[len(list)-1]; last.Sender == sender {
			return i, last.Seq
		}
	}
	return -1, 0
}

// isNext reports whether no other batch has to be appended before b.
func (m *member) isNext(b *message.Propose) bool {
	_, taken := m.start(b.Sender)
	return b.Unanswered == 0 || b.Seq == taken+1
}

// hold adds a batch to those that wait. Beyond a window the newest are dropped, and will be sent
// again.
func (m *member) hold(b *message.Propose, windowBytes int) {
	m.waiting = append(slices.DeleteFunc(m.waiting, func(w *message.Propose) bool {
		return w.Sender != b.Sender || w.Seq == b.Seq || w.Seq < b.Oldest()
	}), b)
	slices.SortFunc(m.waiting, func(x, y *message.Propose) int { return cmp.Compare(x.Seq, y.Seq) })
	n, bytes := 1, 0
	for ; n < min(len(m.waiting), MaxInFlight); n++ {
		if bytes += Bytes(m.waiting[n-1]); bytes >= windowBytes {
			break
		}
	}
	m.waiting = slices.Delete(m.waiting, n, len(m.waiting))
}

// holds reports whether the batch that a follower asks for will be answered without another copy.
// It will not if it waits for one that the follower no longer has.
func (m *member) holds(asked *message.Propose) bool {
	return slices.ContainsFunc(m.waiting, func(w *message.Propose) bool {
		return w.Sender == asked.Sender && w.Seq == asked.Seq && (asked.Unanswered > 0 || m.isNext(w))
	})
}

// remember keeps the reply to a batch, and drops those that its sender had received by then.
func (m *member) remember(b *message.Propose, reply *message.ProposeReply, past *pastSenders) {
	var list batchReplies
	if at, _ := m.start(b.Sender); at >= 0 {
		list = m.starts[at]
		m.starts = slices.Delete(m.starts, at, at+1)
	} else if len(m.starts) == MaxStarts {
		past.add(m.id, m.starts[:1])
		m.starts = slices.Delete(m.starts, 0, 1)
	}
	list = slices.DeleteFunc(list, func(r keptReply) bool { return r.Seq < b.Oldest() })
	commands := 0
	for _, r := range list {
		commands += r.commands
	}
	if commands > maxUnanswered {
		list = nil
	}
	m.starts = append(m.starts, append(list, keepReply(reply)))
}

// Bytes returns the size of the frames of a batch.
func Bytes(b *message.Propose) (bytes int) {
	for i := range b.Commands {
		bytes += raft.FrameHead + len(b.Commands[i].Data)
	}
	return bytes
}
