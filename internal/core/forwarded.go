package core

import (
	"cmp"
	"errors"
	"slices"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// forwarder is what a leader knows of the batches that a member has forwarded in this term. It
// appends each at most once, and in the order of their numbers. The follower's side is in
// forward.go.
type forwarder struct {
	from raft.PeerID
	// After a restart a member forwards under another Sender. Batches of its earlier self may still be
	// in flight, and arrive in any order, so each start is remembered. The last one heard is last.
	starts []batchReplies
	// waiting are batches of one Sender, by Seq, that wait for room or for the batch before them.
	waiting []*message.Propose
}

// batchReplies answer the last batches of one Sender, by Seq: all that it may still ask for, and at
// least one.
type batchReplies []keptReply

// maxStarts is for how many starts of a member the replies are kept.
const maxStarts = 64

// pastSenders has the last batch of each Sender whose replies are no longer kept. Copies of its
// batches may still arrive, for as long as the term lasts.
type pastSenders map[senderID]uint64

type senderID struct {
	member raft.PeerID
	sender uint64
}

// maxPastSenders bounds them, at a few megabytes. A leader that has reached it ends its term.
const maxPastSenders = 1 << 16

var errTooManySenders = errors.New("too many processes have forwarded commands in this term")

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

// maxUnanswered bounds the commands in the earlier replies to one Sender. It is twice what a member
// accepts at a time, so only a sender that breaks the protocol loses any.
const maxUnanswered = 1 << 16

// start returns the place of a sender in starts, and the last batch taken from it; -1 and 0: none.
func (t *forwarder) start(sender uint64) (at int, taken uint64) {
	for i, list := range slices.Backward(t.starts) {
		if last := list[len(list)-1]; last.Sender == sender {
			return i, last.Seq
		}
	}
	return -1, 0
}

// isNext reports whether no other batch has to be appended before b.
func (t *forwarder) isNext(b *message.Propose) bool {
	_, taken := t.start(b.Sender)
	return b.Unanswered == 0 || b.Seq == taken+1
}

// hold adds a batch to those that wait. Beyond a window the newest are dropped, and will be sent
// again.
func (t *forwarder) hold(b *message.Propose, windowBytes int) {
	t.waiting = append(slices.DeleteFunc(t.waiting, func(w *message.Propose) bool {
		return w.Sender != b.Sender || w.Seq == b.Seq || w.Seq < b.Oldest()
	}), b)
	slices.SortFunc(t.waiting, func(x, y *message.Propose) int { return cmp.Compare(x.Seq, y.Seq) })
	n, bytes := 1, 0
	for ; n < min(len(t.waiting), maxInFlight); n++ {
		if bytes += batchBytes(t.waiting[n-1]); bytes >= windowBytes {
			break
		}
	}
	t.waiting = slices.Delete(t.waiting, n, len(t.waiting))
}

// holds reports whether the batch that a follower asks for will be answered without another copy.
// It will not if it waits for one that the follower no longer has.
func (t *forwarder) holds(asked *message.Propose) bool {
	return slices.ContainsFunc(t.waiting, func(w *message.Propose) bool {
		return w.Sender == asked.Sender && w.Seq == asked.Seq && (asked.Unanswered > 0 || t.isNext(w))
	})
}

// remember keeps the reply to a batch, and drops those that its sender had received by then.
func (t *forwarder) remember(b *message.Propose, reply *message.ProposeReply, past *pastSenders) {
	var list batchReplies
	if at, _ := t.start(b.Sender); at >= 0 {
		list = t.starts[at]
		t.starts = slices.Delete(t.starts, at, at+1)
	} else if len(t.starts) == maxStarts {
		past.add(t.from, t.starts[:1])
		t.starts = slices.Delete(t.starts, 0, 1)
	}
	list = slices.DeleteFunc(list, func(r keptReply) bool { return r.Seq < b.Oldest() })
	commands := 0
	for _, r := range list {
		commands += r.commands
	}
	if commands > maxUnanswered {
		list = nil
	}
	t.starts = append(t.starts, append(list, keepReply(reply)))
}

func batchBytes(b *message.Propose) (bytes int) {
	for i := range b.Commands {
		bytes += raft.FrameHead + len(b.Commands[i].Data)
	}
	return bytes
}

// onPropose takes a batch that a follower forwarded, once, or says what became of one.
func (c *Core) onPropose(from raft.PeerID, b *message.Propose) {
	if _, member := c.configuration().Peer(from); c.role != Leader || !member {
		return // not refused: this member may have taken it when it led this term before
	}
	if b.Unanswered >= maxInFlight || uint64(b.Unanswered) > b.Seq {
		c.refuse(from, "it has more batches of commands in flight than it may")
		return
	}
	t, past := c.forwarderOf(from), c.leading.pastSenders
	switch at, taken := t.start(b.Sender); {
	case b.Seq <= past[senderID{from, b.Sender}]: // taken long ago; nobody waits for the reply
	case at < 0 && len(past) >= maxPastSenders:
		if c.now >= c.outsiderTermAt { // a learner may make up senders
			c.outsiderTermAt = c.now + c.times.outsiderTerm
			c.becomeFollower(c.term(), "", errTooManySenders)
		}
	case at >= 0 && b.Seq <= taken:
		for _, reply := range t.starts[at] {
			if reply.Seq == b.Seq {
				c.send(from, reply.expand())
			}
		}
	case len(b.Commands) > 0:
		t.hold(b, c.o.Replication.WindowBytes)
		c.takeBatches(t)
	case !t.holds(b):
		c.send(from, &message.ProposeReply{Sender: b.Sender, Seq: b.Seq}) // it was lost
	}
}

// takeBatches appends the waiting batches whose turn it is, while there is room.
func (c *Core) takeBatches(t *forwarder) {
	for {
		at := slices.IndexFunc(t.waiting, t.isNext)
		if at < 0 || !c.roomForBatch(t.waiting[at]) {
			return
		}
		b := t.waiting[at]
		t.waiting = slices.Delete(t.waiting, 0, at+1) // the sender has given up those before it
		reply := c.appendForwarded(t.from, b)
		c.held.overtaken = len(c.held.proposals) > 0
		t.remember(b, reply, &c.leading.pastSenders)
		c.send(t.from, reply)
	}
}

// roomForBatch reports whether a batch can be answered now. In an overload it has to wait: were it
// refused, the follower would send the next one at once, and most of what is sent would be in vain.
// As it is, commands are refused where they come from.
func (c *Core) roomForBatch(b *message.Propose) bool {
	if c.holdsCommands() || c.held.overtaken {
		return false
	}
	return c.pendingBytes == 0 || c.pendingBytes+int64(batchBytes(b)) <= c.o.MaxPendingBytes ||
		c.leading.transfer.to != "" // all are refused, and can be tried elsewhere
}

// takeWaiting takes the batches for which there is room now. Members take turns to be the first,
// because one window may fill all the room.
func (c *Core) takeWaiting() {
	if c.leading == nil {
		return
	}
	list := c.leading.batches
	first := -1
	for i, t := range list {
		waited := len(t.waiting)
		if _, member := c.configuration().Peer(t.from); member {
			c.takeBatches(t)
		}
		if first < 0 && len(t.waiting) < waited {
			first = i
		}
	}
	if first >= 0 {
		t := list[first]
		c.leading.batches = append(slices.Delete(list, first, first+1), t)
	}
}

// forwarderOf returns what is known of a member's batches. The replies to removed members are
// dropped only when there are as many as members: one may come back, and ask for them.
func (c *Core) forwarderOf(from raft.PeerID) *forwarder {
	l := c.leading
	if at := slices.IndexFunc(l.batches, func(t *forwarder) bool { return t.from == from }); at >= 0 {
		return l.batches[at]
	}
	if members := len(c.configuration().Members()); len(l.batches) >= 2*members {
		l.batches = slices.DeleteFunc(l.batches, func(t *forwarder) bool {
			_, member := c.configuration().Peer(t.from)
			if !member {
				l.pastSenders.add(t.from, t.starts)
			}
			return !member
		})
	}
	t := &forwarder{from: from}
	l.batches = append(l.batches, t)
	return t
}

// appendForwarded appends a forwarded batch and returns the answer.
func (c *Core) appendForwarded(from raft.PeerID, b *message.Propose) *message.ProposeReply {
	reply := &message.ProposeReply{
		Sender: b.Sender, Seq: b.Seq,
		At: make([]raft.LogID, len(b.Commands)), Refused: make([]message.Refusal, len(b.Commands)),
	}
	next := raft.LogID{Term: c.term(), Index: c.tail.Last().Index + 1}
	r := run{data: make([][]byte, 0, len(b.Commands))}
	for i := range b.Commands {
		cmd := &b.Commands[i]
		err := c.admit(len(cmd.Data), cmd.ExpectTerm)
		if err == nil {
			err = c.admitKind(from, cmd.Kind, cmd.Data)
		}
		if err != nil {
			reply.Refused[i] = message.RefusalOf(err)
			continue
		}
		reply.At[i] = next
		next.Index++
		c.gather(&r, cmd.Data, cmd.Kind)
	}
	c.place(&r)
	return reply
}
