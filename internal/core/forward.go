package core

import (
	"bytes"
	"errors"

	"github.com/jraft-go/jraft/internal/core/forward"
	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file connects package forward to the log and the network, on either side.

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
	// The leader checks again, but its refusal has no room for the reason.
	if err := c.admitSchemas(p.Kind, p.Data); err != nil {
		return err
	}
	c.forwards.Add(p.ID,
		message.Command{Data: bytes.Clone(p.Data), ExpectTerm: p.ExpectTerm, Kind: p.Kind})
	c.pendingBytes = c.forwards.Bytes()
	return nil
}

func (c *Core) leaderLink() forward.Link {
	return forward.Link{
		Now: c.now, OverdueAt: c.repeatTime(), Process: c.o.Sender, Limits: &c.o.Replication,
		Pipelines: c.understands(c.leader, envelope.Revision1), Gone: c.leaderGone(),
	}
}

// sendBatches sends the batches that are due.
func (c *Core) sendBatches() {
	for c.forwards.Queued() > 0 {
		link := c.leaderLink()
		b := c.forwards.Next(&link, c.lastForward+1)
		if b == nil {
			return
		}
		c.lastForward++
		c.send(c.leader, b)
	}
}

// repeatForwards asks the leader again if it has not answered for long: for batches of commands,
// and for a read index.
func (c *Core) repeatForwards() {
	if c.forwards.InFlight() > 0 {
		link := c.leaderLink()
		for _, question := range c.forwards.Repeat(&link) {
			c.send(c.leader, question)
		}
	}
	c.repeatQuestion(&c.reads.byQuorum)
	c.repeatQuestion(&c.reads.byLease)
}

// onProposeReply learns where the commands of a forwarded batch are in the log, or that it was
// lost.
func (c *Core) onProposeReply(from raft.PeerID, r *message.ProposeReply) {
	if from != c.leader {
		return
	}
	link := c.leaderLink()
	again, err := c.forwards.Receive(&link, r, c.placeForwarded)
	c.pendingBytes = c.forwards.Bytes()
	if err != nil {
		c.refuse(from, err.Error())
	} else if again != nil {
		c.send(from, again)
	}
}

func (c *Core) placeForwarded(o forward.Outcome) { c.out.Placed = append(c.out.Placed, Placed(o)) }

// onPropose takes a batch that a follower forwarded, once, or says what became of one.
func (c *Core) onPropose(from raft.PeerID, b *message.Propose) {
	conf := c.configuration()
	if _, member := conf.Peer(from); c.role != Leader || !member {
		return // not refused: this member may have taken it when it led this term before
	}
	window := c.o.Replication.WindowBytes
	switch reply, err := c.leading.forwarded.Receive(from, b, conf, window, c.appendForwarded); {
	case errors.Is(err, forward.ErrTooManySenders):
		if c.now >= c.outsiderTermAt { // a learner may make up senders
			c.outsiderTermAt = c.now + c.times.outsiderTerm
			c.becomeFollower(c.term(), "", err)
		}
	case err != nil:
		c.refuse(from, err.Error())
	case reply != nil:
		c.send(from, reply)
	}
}

// takeWaiting takes the batches for which there is room now.
func (c *Core) takeWaiting() {
	if c.leading != nil {
		c.leading.forwarded.TakeWaiting(c.configuration(), c.appendForwarded)
	}
}

// roomForBatch reports whether a batch can be answered now. In an overload it has to wait: were it
// refused, the follower would send the next one at once, and most of what is sent would be in vain.
// As it is, commands are refused where they come from.
func (c *Core) roomForBatch(b *message.Propose) bool {
	if c.delaysCommands() || c.waiting.overtaken {
		return false
	}
	return c.pendingBytes == 0 || c.pendingBytes+int64(forward.Bytes(b)) <= c.o.MaxPendingBytes ||
		c.leading.transfer.to != "" // all are refused, and can be tried elsewhere
}

// appendForwarded is a [forward.Append].
func (c *Core) appendForwarded(from raft.PeerID, b *message.Propose) *message.ProposeReply {
	if !c.roomForBatch(b) {
		return nil
	}
	reply := &message.ProposeReply{
		Sender: b.Sender, Seq: b.Seq,
		At: make([]raft.LogID, len(b.Commands)), Refused: make([]message.Refusal, len(b.Commands)),
	}
	next := raft.LogID{Term: c.term(), Index: c.tail.Last().Index + 1}
	r := entryBatch{data: make([][]byte, 0, len(b.Commands))}
	for i := range b.Commands {
		cmd := &b.Commands[i]
		err := c.admit(len(cmd.Data), cmd.ExpectTerm)
		if err == nil {
			err = c.admitKind(from, cmd.Kind, cmd.Data)
		}
		if err == nil {
			if err = c.admitSchemas(cmd.Kind, cmd.Data); err != nil && !errors.Is(err, raft.ErrBusy) {
				err = message.ErrCannotApply
			}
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
	c.waiting.overtaken = len(c.waiting.proposals) > 0
	c.send(from, reply)
	return reply
}
