package core

import (
	"bytes"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// forwards are the commands that a follower sends on to its leader. One batch is in flight at a
// time, and the next one takes all commands that have come since. So the leader can drop
// repetitions by remembering only the last batch of each sender, and batches grow with the load.
//
// While there is no answer, the follower asks the leader whether it has the batch, with a message
// that has no commands and keeps its place behind the batch. Only if the leader does not have it is
// the batch sent again: on a slow link each copy would take as long as the first. Docs:
// docs/decisions/0002-forwarding-is-stop-and-wait.md.
type forwards struct {
	queue    []Proposal // not sent yet; the data is a copy
	sent     *message.Propose
	sentIDs  []uint64 // of its commands
	bytes    int64    // of its commands
	repeatAt time.Duration
	asked    bool // the leader was asked whether it has the batch
}

// forwardedBatch is the last batch that a leader took from a member in this term. After a restart a
// member forwards under another Sender. Batches of its earlier self may still be in flight, and
// arrive in any order, so the last one of each start is remembered.
type forwardedBatch struct {
	from    raft.PeerID
	replies []*message.ProposeReply // have Sender and Seq of the batches; the last one taken is last
	waiting *message.Propose        // the next batch, for which there was no room yet; nil: none
}

// maxStarts is how many starts of a member are remembered. Messages of still earlier ones were lost
// with their connections.
const maxStarts = 64

// enqueue keeps a command for the leader, or returns why it can't.
func (c *Core) enqueue(p *Proposal) error {
	switch {
	case c.leader == "":
		return raft.ErrNoLeader
	case p.NoForward || c.o.Foreign:
		return raft.ErrNotLeader
	}
	if err := c.admit(len(p.Data), p.ExpectTerm); err != nil {
		return err
	}
	kept := *p
	kept.Data = bytes.Clone(p.Data)
	c.forwards.queue = append(c.forwards.queue, kept)
	c.pendingBytes += int64(raft.FrameHead + len(p.Data))
	return nil
}

// forward sends the next batch, if none is in flight.
func (c *Core) forward() {
	f := &c.forwards
	if c.leader == "" || f.sent != nil || len(f.queue) == 0 {
		return
	}
	n, size := 0, 0
	for n < len(f.queue) {
		more := raft.FrameHead + len(f.queue[n].Data)
		if n > 0 && size+more > c.o.Replication.BatchBytes {
			break
		}
		size += more
		n++
	}
	c.lastForward++
	f.sent = &message.Propose{
		Sender: c.o.Sender, Seq: c.lastForward, Commands: make([]message.Command, n),
	}
	f.sentIDs = f.sentIDs[:0]
	for i := range n {
		p := &f.queue[i]
		f.sent.Commands[i] = message.Command{Data: p.Data, ExpectTerm: p.ExpectTerm, Kind: p.Kind}
		f.sentIDs = append(f.sentIDs, p.ID)
	}
	f.queue = slices.Delete(f.queue, 0, n)
	f.bytes = int64(size)
	f.repeatAt, f.asked = c.now+2*c.o.HeartbeatInterval, false
	c.send(c.leader, f.sent)
}

// repeatForwards asks the leader again if it has not answered for long: for the batch of commands,
// and for the read index.
func (c *Core) repeatForwards() {
	again := c.now + 2*c.o.HeartbeatInterval
	if f := &c.forwards; f.sent != nil && c.now >= f.repeatAt {
		f.repeatAt, f.asked = again, true
		c.send(c.leader, &message.Propose{Sender: f.sent.Sender, Seq: f.sent.Seq})
	}
	if r := &c.reads; r.asked != nil && c.now >= r.repeatAt {
		r.repeatAt = again
		c.send(c.leader, r.asked)
	}
}

// onPropose takes a batch that a follower forwarded, once.
func (c *Core) onPropose(from raft.PeerID, b *message.Propose) {
	if _, member := c.configuration().Peer(from); c.role != Leader || !member {
		return // not refused: this member may have taken it when it led this term before
	}
	t := c.lastBatch(from)
	start := slices.IndexFunc(t.replies, func(r *message.ProposeReply) bool {
		return r.Sender == b.Sender
	})
	if start >= 0 && b.Seq <= t.replies[start].Seq {
		if last := t.replies[start]; b.Seq == last.Seq {
			c.send(from, last)
		}
		return
	}
	if len(b.Commands) == 0 { // it asks for a batch that may have been lost
		if w := t.waiting; w == nil || w.Sender != b.Sender || w.Seq != b.Seq {
			c.send(from, &message.ProposeReply{Sender: b.Sender, Seq: b.Seq})
		}
		return
	}
	if t.waiting = nil; !c.roomForBatch(b) {
		t.waiting = b
		return
	}
	if start < 0 && len(t.replies) == maxStarts {
		start = 0
	}
	if start >= 0 {
		t.replies = slices.Delete(t.replies, start, start+1)
	}
	reply := c.appendForwarded(from, b)
	t.replies = append(t.replies, reply)
	c.send(from, reply)
}

// roomForBatch reports whether a batch can be answered now. In an overload it has to wait: were it
// refused, the follower would send the next one at once, and most of what is sent would be in vain.
// As it is, commands are refused where they come from.
func (c *Core) roomForBatch(b *message.Propose) bool {
	if c.holdsCommands() {
		return false
	}
	bytes := int64(0)
	for i := range b.Commands {
		bytes += int64(raft.FrameHead + len(b.Commands[i].Data))
	}
	return c.pendingBytes == 0 || c.pendingBytes+bytes <= c.o.MaxPendingBytes ||
		c.leading.transfer.to != "" // all are refused, and can be tried elsewhere
}

// takeWaiting takes the batches for which there is room now.
func (c *Core) takeWaiting() {
	for _, t := range c.leading.batches {
		if t.waiting != nil && c.roomForBatch(t.waiting) {
			c.onPropose(t.from, t.waiting)
		}
	}
}

// lastBatch returns the last batch of a member, which is empty if there was none. Batches of
// removed members are forgotten only when there are as many as members: a removed member may come
// back, and repeat what it sent before.
func (c *Core) lastBatch(from raft.PeerID) *forwardedBatch {
	l := c.leading
	at := slices.IndexFunc(l.batches, func(b forwardedBatch) bool { return b.from == from })
	if at >= 0 {
		return &l.batches[at]
	}
	if members := len(c.configuration().Members()); len(l.batches) >= 2*members {
		l.batches = slices.DeleteFunc(l.batches, func(b forwardedBatch) bool {
			_, member := c.configuration().Peer(b.from)
			return !member
		})
	}
	l.batches = append(l.batches, forwardedBatch{from: from})
	return &l.batches[len(l.batches)-1]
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

// onProposeReply learns where the commands of the forwarded batch are in the log.
func (c *Core) onProposeReply(from raft.PeerID, b *message.ProposeReply) {
	f := &c.forwards
	if f.sent == nil || from != c.leader || b.Sender != c.o.Sender || b.Seq != f.sent.Seq {
		return
	}
	if len(b.At) == 0 && f.asked { // the leader does not have the batch
		f.asked, f.repeatAt = false, c.now+2*c.o.HeartbeatInterval
		c.send(c.leader, f.sent)
		return
	}
	if len(b.At) != len(f.sentIDs) || len(b.Refused) != len(f.sentIDs) {
		return
	}
	for i := range b.At {
		if (b.At[i] == raft.LogID{}) == (b.Refused[i] == message.RefusedNot) {
			c.refuse(from, "its reply to forwarded commands contradicts itself")
			return
		}
	}
	for i, id := range f.sentIDs {
		c.out.Placed = append(c.out.Placed, Placed{ID: id, At: b.At[i], Err: b.Refused[i].Err()})
	}
	c.pendingBytes -= f.bytes
	f.sent = nil
}

// failForwards answers the commands that wait for a leader that is no longer heard, or no longer
// leads.
func (c *Core) failForwards(f *forwards) {
	if f.sent != nil {
		for _, id := range f.sentIDs {
			c.out.Placed = append(c.out.Placed, Placed{ID: id, Err: raft.ErrLeadershipLost, Unknown: true})
		}
	}
	for i := range f.queue {
		c.out.Placed = append(c.out.Placed, Placed{ID: f.queue[i].ID, Err: raft.ErrNoLeader})
	}
}
