package core

import (
	"bytes"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// forwards are the commands that a follower sends on to its leader, in numbered batches. Several
// are in flight (see pipeline.go), unless the leader is of a release that remembers only one. The
// leader's side is in forwarded.go.
//
// While there is no answer, the follower asks the leader whether it has a batch, with a message
// that has no commands and keeps its place behind the batch. Only if the leader does not have it is
// the batch sent again: on a slow link each copy would take as long as the first. Docs:
// docs/internals/decisions/0002-forwarding.md.
type forwards struct {
	queue     []Proposal // not sent yet; the data is a copy
	sent      []batch    // with consecutive numbers; the first one has no reply
	sentBytes int
	roundTrip time.Duration // of the last batch that was answered
	repeatAt  time.Duration
	lossy     bool // since the leader was last asked, a batch or a reply has turned out to be missing
}

// batch is a batch in flight.
type batch struct {
	seq      uint64
	commands []message.Command
	ids      []uint64 // of the commands
	bytes    int
	sentAt   time.Duration
	asked    bool                  // the leader was asked whether it has it
	reply    *message.ProposeReply // that came before the reply to an earlier batch
}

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
	if err := c.admitVersion(p.Version); err != nil {
		return err
	}
	kept := *p
	kept.Data = bytes.Clone(p.Data)
	c.forwards.queue = append(c.forwards.queue, kept)
	c.pendingBytes += int64(raft.FrameHead + len(p.Data))
	return nil
}

// pipelines reports whether the leader keeps several batches in order.
func (c *Core) pipelines() bool { return c.understands(c.leader, envelope.Revision1) }

// nextBatchAt returns when the next batch may be sent.
func (c *Core) nextBatchAt() time.Duration {
	f, limits := &c.forwards, &c.o.Replication
	switch {
	case len(f.queue) == 0, c.leaderGone():
		return notDue
	case len(f.sent) == 0:
		return c.now
	case len(f.sent) >= min(maxInFlight, limits.WindowMessages),
		f.sentBytes >= limits.WindowBytes, !c.pipelines():
		return notDue
	case c.pendingBytes-int64(f.sentBytes) >= int64(limits.BatchBytes):
		return c.now // it is full, so a pause would not make it larger
	}
	oldest := f.sent[0].sentAt
	at := max(c.now, afterPause(oldest, f.sent[len(f.sent)-1].sentAt))
	if at-oldest > 2*f.roundTrip {
		return notDue // the leader may be dead, and only what it was not sent is safe to retry
	}
	return at
}

// forward sends the batches that are due.
func (c *Core) forward() {
	f := &c.forwards
	for c.now >= c.nextBatchAt() {
		if len(f.sent) == 0 {
			f.repeatAt = c.repeatTime()
		}
		c.lastForward++
		b := f.cut(c.o.Replication.BatchBytes)
		b.seq, b.sentAt = c.lastForward, c.now
		f.sent, f.sentBytes = append(f.sent, b), f.sentBytes+b.bytes
		c.sendBatch(len(f.sent)-1, b.commands)
	}
}

// cut takes a batch from the front of the queue, with at least one command.
func (f *forwards) cut(maxBytes int) (b batch) {
	n := 0
	for ; n < len(f.queue); n++ {
		more := raft.FrameHead + len(f.queue[n].Data)
		if n > 0 && b.bytes+more > maxBytes {
			break
		}
		b.bytes += more
	}
	b.commands, b.ids = make([]message.Command, n), make([]uint64, n)
	for i := range n {
		p := &f.queue[i]
		b.commands[i] = message.Command{Data: p.Data, ExpectTerm: p.ExpectTerm, Kind: p.Kind}
		b.ids[i] = p.ID
	}
	f.queue = slices.Delete(f.queue, 0, n)
	return b
}

// sendBatch sends batch i of those in flight or, without commands, asks for it.
func (c *Core) sendBatch(i int, commands []message.Command) {
	if i > 0 && !c.pipelines() {
		return // the message could not say that others come first
	}
	b := &c.forwards.sent[i]
	b.asked = commands == nil
	c.send(c.leader, &message.Propose{
		Sender: c.o.Sender, Seq: b.seq, Unanswered: uint32(i), Commands: commands,
	})
}

// repeatForwards asks the leader again if it has not answered for long: for batches of commands,
// and for a read index. The link may only be slow, so it asks for all batches only after a loss.
// The oldest and the newest one reveal that.
func (c *Core) repeatForwards() {
	if f := &c.forwards; len(f.sent) > 0 && c.now >= f.repeatAt {
		for i := range f.sent {
			if f.sent[i].reply == nil && (f.lossy || i == 0 || i == len(f.sent)-1) {
				c.sendBatch(i, nil)
			}
		}
		f.repeatAt, f.lossy = c.repeatTime(), false
	}
	c.repeatQuestion(&c.reads.byQuorum)
	c.repeatQuestion(&c.reads.byLease)
}

// onProposeReply learns where the commands of a forwarded batch are in the log, or that it was
// lost.
func (c *Core) onProposeReply(from raft.PeerID, r *message.ProposeReply) {
	f := &c.forwards
	at := slices.IndexFunc(f.sent, func(b batch) bool { return b.seq == r.Seq && b.reply == nil })
	if at < 0 || from != c.leader || r.Sender != c.o.Sender {
		return
	}
	b := &f.sent[at]
	if len(r.At) == 0 && b.asked { // the leader does not have the batch
		f.lossy, f.repeatAt = true, c.repeatTime()
		c.sendBatch(at, b.commands)
		return
	}
	if len(r.At) != len(b.ids) || len(r.Refused) != len(b.ids) {
		return
	}
	for i := range r.At {
		if (r.At[i] == raft.LogID{}) == (r.Refused[i] == message.RefusedNot) {
			c.refuse(from, "its reply to forwarded commands contradicts itself")
			return
		}
	}
	b.reply = r
	c.placeAnswered()
}

// placeAnswered reports the places of commands, in the order in which they were proposed.
func (c *Core) placeAnswered() {
	f := &c.forwards
	done := 0
	for ; done < len(f.sent) && f.sent[done].reply != nil; done++ {
		b := &f.sent[done]
		for i, id := range b.ids {
			c.out.Placed = append(c.out.Placed,
				Placed{ID: id, At: b.reply.At[i], Err: b.reply.Refused[i].Err()})
		}
		c.pendingBytes -= int64(b.bytes)
		f.sentBytes -= b.bytes
		f.roundTrip, f.repeatAt = c.now-b.sentAt, c.repeatTime()
	}
	f.sent = slices.Delete(f.sent, 0, done)
	f.lossy = f.lossy || done == 0
}

// failForwards answers the commands that wait for a leader that is no longer heard, or no longer
// leads.
func (c *Core) failForwards(f *forwards) {
	for i := range f.sent {
		for _, id := range f.sent[i].ids {
			c.out.Placed = append(c.out.Placed, Placed{ID: id, Err: raft.ErrLeadershipLost, Unknown: true})
		}
	}
	for i := range f.queue {
		c.out.Placed = append(c.out.Placed, Placed{ID: f.queue[i].ID, Err: raft.ErrNoLeader})
	}
}
