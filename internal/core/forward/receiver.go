package forward

import (
	"cmp"
	"errors"
	"slices"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Receiver tracks the batches forwarded to a leader during its term. It appends each batch at most once, in sequence
// order.
type Receiver struct {
	// members lists the followers that have forwarded commands, the longest waiting first.
	members []*member
	past    pastSenders
}

// pastSenders holds the last batch number of each follower process whose cached replies were evicted. It detects
// duplicate batches, which may arrive until the term ends.
type pastSenders map[senderID]uint64

type senderID struct {
	member raft.PeerID
	sender uint64
}

// maxPastSenders limits the leader's table for detecting duplicate forwarded commands to a few megabytes. A follower's
// restart can add an entry. A leader that reaches the limit steps down.
const maxPastSenders = 1 << 16

// [Receiver.Receive] returns these errors when it rejects a batch of forwarded commands.
var (
	ErrWindow         = errors.New("it has more batches of commands in flight than it may")
	ErrTooManySenders = errors.New("too many processes have forwarded commands in this term")
)

// add saves the last batch number from each list of cached replies, so that the leader can evict the lists and still
// detect duplicate batches.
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
// returns nil if the batch has to wait. It returns a reply without results if it has taken the batch,
// but knows the results only later; the caller then passes them to [Receiver.Answered].
type Append func(from raft.PeerID, b *message.Propose) *message.ProposeReply

// Receive appends a follower's forwarded batches of commands to the log, in sequence order. For a duplicate, it returns
// the cached reply.
//
// A message without commands asks whether a batch has arrived. If the batch was lost, Receive returns a reply without
// results.
func (r *Receiver) Receive(
	from raft.PeerID, b *message.Propose, conf *raft.Configuration, windowBytes int, log Append,
) (*message.ProposeReply, error) {
	if b.Unanswered >= MaxInFlight || uint64(b.Unanswered) > b.Seq {
		return nil, ErrWindow
	}
	m := r.member(from, conf)
	switch at, taken := m.start(b.Sender); {
	case b.Seq <= r.past[senderID{from, b.Sender}]: // the batch was appended long ago, and nobody waits for the reply
	case at < 0 && len(r.past) >= maxPastSenders:
		return nil, ErrTooManySenders
	case at >= 0 && b.Seq <= taken:
		for _, reply := range m.starts[at] {
			if reply.Seq == b.Seq && reply.commands > 0 {
				return reply.expand(), nil
			}
		}
	case len(b.Commands) > 0:
		m.hold(b, windowBytes)
		r.TakeWaiting(conf, log)
	case !m.holds(b):
		return &message.ProposeReply{Sender: b.Sender, Seq: b.Seq}, nil // report that the batch was lost
	}
	return nil, nil
}

// TakeWaiting appends the queued batches for which the leader now has capacity. Followers take turns, one batch each.
// A batch that does not fit holds up the others, or a stream of small batches could starve it.
func (r *Receiver) TakeWaiting(conf *raft.Configuration, log Append) {
	for turn := r.turn(conf); turn >= 0; turn = r.turn(conf) {
		m := r.members[turn]
		at := slices.IndexFunc(m.waiting, m.isNext)
		b := m.waiting[at]
		reply := log(m.id, b)
		if reply == nil {
			return
		}
		// Dequeue this batch, and any earlier ones, which the follower has given up on.
		m.waitingBytes -= totalBytes(m.waiting[:at+1])
		m.waiting = slices.Delete(m.waiting, 0, at+1)
		m.remember(b, reply, &r.past)
		r.members = append(slices.Delete(r.members, turn, turn+1), m)
	}
}

// Answered caches the reply to a batch that was taken before its results were known; see [Append].
func (r *Receiver) Answered(to raft.PeerID, reply *message.ProposeReply) {
	i := slices.IndexFunc(r.members, func(m *member) bool { return m.id == to })
	if i < 0 {
		return
	}
	if at, _ := r.members[i].start(reply.Sender); at >= 0 {
		list := r.members[i].starts[at]
		if j := slices.IndexFunc(list, func(k keptReply) bool { return k.Seq == reply.Seq }); j >= 0 {
			list[j] = keepReply(reply)
		}
	}
}

// FollowsRefusal reports whether b was sent behind a batch that was refused for a leadership transfer, before the follower
// knew of that refusal.
func (r *Receiver) FollowsRefusal(from raft.PeerID, b *message.Propose) bool {
	i := slices.IndexFunc(r.members, func(m *member) bool { return m.id == from })
	if i < 0 {
		return false
	}
	at, _ := r.members[i].start(b.Sender)
	return at >= 0 && slices.ContainsFunc(r.members[i].starts[at], func(k keptReply) bool {
		return k.Seq >= b.Oldest() && slices.Contains(k.refused, message.RefusedTransfer)
	})
}

// RefuseForTransfer returns the reply that refuses all commands of b because of a leadership transfer.
func RefuseForTransfer(b *message.Propose) *message.ProposeReply {
	return &message.ProposeReply{
		Sender: b.Sender, Seq: b.Seq, At: make([]raft.LogID, len(b.Commands)),
		Refused: slices.Repeat([]message.Refusal{message.RefusedTransfer}, len(b.Commands)),
	}
}

// turn returns the index of the follower whose batch is appended next, or -1 if no batch is ready.
func (r *Receiver) turn(conf *raft.Configuration) int {
	return slices.IndexFunc(r.members, func(m *member) bool {
		if !slices.ContainsFunc(m.waiting, m.isNext) {
			return false
		}
		_, listed := conf.Peer(m.id)
		return listed
	})
}

// Waiting reports whether a forwarded batch of commands could be appended as soon as the leader has room.
func (r *Receiver) Waiting(conf *raft.Configuration) bool { return r.turn(conf) >= 0 }

// Next returns the batch that is appended next, or nil if no batch is ready.
func (r *Receiver) Next(conf *raft.Configuration) *message.Propose {
	turn := r.turn(conf)
	if turn < 0 {
		return nil
	}
	m := r.members[turn]
	return m.waiting[slices.IndexFunc(m.waiting, m.isNext)]
}

// Idle reports whether no forwarded commands are queued.
func (r *Receiver) Idle() bool {
	return !slices.ContainsFunc(r.members, func(m *member) bool { return len(m.waiting) > 0 })
}

// WaitingBytes returns the size of the queued commands.
func (r *Receiver) WaitingBytes() (bytes int) {
	for _, m := range r.members {
		bytes += m.waitingBytes
	}
	return bytes
}

// member finds or creates the record of a follower's forwarded commands. Records of removed followers are evicted
// lazily, because a follower may rejoin and ask about its earlier commands.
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

// Sizes counts the records of each kind that a Receiver stores.
type Sizes struct{ Members, Starts, Replies, Waiting int }

// Sizes returns how many records of each kind the Receiver stores, summed over all members.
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

// Shrink frees unused slice capacity.
func (r *Receiver) Shrink() {
	for _, m := range r.members {
		m.waiting = slices.Concat(m.waiting)
	}
}

// member is a leader's record of the command batches that one follower has forwarded in this term.
type member struct {
	id raft.PeerID
	// starts caches the replies to the follower, with a new list after each of its restarts. The most recently used
	// list is last. Old lists are kept because requests from before a restart may arrive late.
	starts []batchReplies
	// waiting queues the command batches that can't be appended yet, ordered by Seq. All come from the same process.
	waiting      []*message.Propose
	waitingBytes int
}

// batchReplies caches the replies that one follower process may still ask the leader to resend. It is ordered by Seq,
// and never empty.
type batchReplies []keptReply

// MaxStarts limits how many lists of cached replies a leader keeps per follower. Each restart of the follower begins a
// new list.
const MaxStarts = 64

// maxUnanswered limits how many command results a leader caches for one follower process. Beyond the limit, older
// results are dropped. A correct follower needs at most half as many.
const maxUnanswered = 1 << 16

// start looks up a follower process by its random ID, sender. It returns the index of that process's cached replies in
// m.starts, and the number of its last appended batch. It returns -1 and 0 if the process is unknown.
func (m *member) start(sender uint64) (at int, taken uint64) {
	for i, list := range slices.Backward(m.starts) {
		if last := list[len(list)-1]; last.Sender == sender {
			return i, last.Seq
		}
	}
	return -1, 0
}

// isNext reports whether the forwarded batch b is next in line to be appended.
func (m *member) isNext(b *message.Propose) bool {
	_, taken := m.start(b.Sender)
	return b.Unanswered == 0 || b.Seq == taken+1
}

// hold queues a forwarded batch until the leader can append it. If the queue exceeds windowBytes or MaxInFlight
// batches, the newest batches are dropped, and the follower resends them later.
func (m *member) hold(b *message.Propose, windowBytes int) {
	m.waiting = append(slices.DeleteFunc(m.waiting, func(w *message.Propose) bool {
		return w.Sender != b.Sender || w.Seq == b.Seq || w.Seq < b.Oldest()
	}), b)
	slices.SortFunc(m.waiting, func(x, y *message.Propose) int { return cmp.Compare(x.Seq, y.Seq) })
	n, bytes := 1, 0
	for ; n < min(len(m.waiting), MaxInFlight); n++ {
		bytes += Bytes(m.waiting[n-1])
		if bytes >= windowBytes {
			break
		}
	}
	m.waiting = slices.Delete(m.waiting, n, len(m.waiting))
	m.waitingBytes = totalBytes(m.waiting)
}

// holds reports whether the leader has queued the given batch of commands, so that the follower need not resend it. It
// returns false if the batch waits for an abandoned predecessor.
func (m *member) holds(asked *message.Propose) bool {
	return slices.ContainsFunc(m.waiting, func(w *message.Propose) bool {
		return w.Sender == asked.Sender && w.Seq == asked.Seq && (asked.Unanswered > 0 || m.isNext(w))
	})
}

// remember caches the reply to the forwarded batch b, and evicts the replies that b acknowledges.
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

func totalBytes(batches []*message.Propose) (bytes int) {
	for _, b := range batches {
		bytes += Bytes(b)
	}
	return bytes
}

// Bytes returns the size of the commands in b, including their log entry headers.
func Bytes(b *message.Propose) (bytes int) {
	for i := range b.Commands {
		bytes += raft.FrameHead + len(b.Commands[i].Data)
	}
	return bytes
}
