package sim

import (
	"errors"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	decide "github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/record"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/raft"
)

// op is one read or write that a simulated client sends to a member.
type op struct {
	checkers.Op
	// client is the simulated client that issued the operation. It is nil if a test script or the simulator itself
	// issued it.
	client *client
	m      *member
	// chunk is the piece of a backup that this operation proposes, or nil.
	chunk *chunk
	// command is the client session command that this operation tries to commit, or nil if the operation uses no
	// session.
	command sessionCaller
	err     error

	// proposal is the command that a write submits. It is stored here until the member calls op.Proposal.
	proposal core.Proposal
}

// client issues one call at a time: one proposal with a few writes, or a read.
type client struct {
	c     *Cluster
	index int
	draw  *swarm.Stream
	modes *swarm.Stream
	// waiting counts the operations of the current call that have no outcome yet.
	waiting int
	// call numbers the client's requests, so that the timeout of an earlier request can't end the current one.
	call uint64
}

func newClient(c *Cluster, i int) *client {
	return &client{c: c, index: i, draw: swarm.NewStream(c.Seed, 5000+uint64(i)),
		modes: swarm.NewStream(c.Seed, 5500+uint64(i))}
}

// next issues the next call when d has passed.
func (cl *client) next(d time.Duration) {
	cl.c.after(d, func() {
		if cl.c.serving {
			cl.issue()
		}
	})
}

func (cl *client) issue() {
	w := &cl.c.swarm
	who, follow, read := cl.draw.Unit(), cl.draw.Chance(w.FollowLeader), cl.draw.Chance(w.ReadShare)
	key, burst, size := cl.draw.Pick(w.Keys), 1+cl.draw.Pick(w.Burst), cl.draw.Number(1, w.ValueBytes)
	think, flavour, patience := cl.draw.Wait(w.ThinkTime), cl.draw.Unit(), w.Patience
	if w.Watcher && cl.index == 0 {
		read, follow, patience = true, true, w.Election/2
	}
	m := cl.c.members[swarm.Scale(who, len(cl.c.members))]
	if l := cl.c.anyLeader(who); follow && l != nil {
		m = l
	}
	if !m.up() {
		cl.next(think)
		return
	}
	cl.call++
	if read {
		burst = 1
	}
	cl.waiting = burst
	call := cl.call
	cl.c.after(patience, func() {
		if cl.call == call && cl.waiting > 0 {
			cl.waiting = 0
			cl.next(think)
		}
	})
	if read {
		cl.c.readIn(cl.c.drawMode(cl.modes), cl, m, key)
		return
	}
	cl.c.write(cl, m, key, size, burst, flavour)
}

// settled records that one of the client's outstanding operations has finished. After the last one, it schedules the
// client's next request.
func (cl *client) settled(o *op) {
	if cl == nil || cl.waiting == 0 {
		return
	}
	cl.waiting--
	if cl.waiting == 0 {
		cl.next(cl.draw.Wait(cl.c.swarm.ThinkTime))
	}
}

func (c *Cluster) newOp(cl *client, m *member, key int, write bool) *op {
	o := &op{client: cl, m: m}
	o.Op = checkers.Op{Member: m.Member, Write: write, Key: key, Start: c.now}
	c.history.Begin(&o.Op)
	c.ops = append(c.ops, o)
	m.open = append(m.open, o)
	return o
}

// orderedFlavour is the highest flavour of a write that waits for the successor during a transfer.
const orderedFlavour = 0.95

// write proposes several commands in one call and returns the first.
func (c *Cluster) write(cl *client, m *member, key, size, burst int, flavour float64) *op {
	var ps []core.Proposal
	var ops []*op
	for i := range burst {
		o := c.newOp(cl, m, (key+i)%c.swarm.Keys, true)
		p := core.Proposal{Data: c.command(o.Serial, o.Key, size)}
		switch {
		case flavour < 0.05:
			p.ExpectTerm = m.Status.Term
		case flavour < 0.08:
			p.ExpectTerm = m.Status.Term + 1
		case flavour < 0.2:
			p.NoForward = true
		}
		p.Retries = c.history.Trials != nil && flavour < 0.8
		p.Ordered = !p.NoForward && (flavour < 0.02 || (0.5 <= flavour && flavour <= orderedFlavour))
		o.Retries, o.Ordered = p.Retries, p.Ordered
		o.ExpectTerm, o.Bytes, o.NoForward = p.ExpectTerm, len(p.Data), p.NoForward
		ps, ops = append(ps, p), append(ops, o)
	}
	m.propose(ops, ps)
	return ops[0]
}

// commands describes a batch of test commands: how many there are, and the size of each.
type commands struct{ n, bytes int }

// writeTo makes a member propose commands that belong to no client. It returns the first operation.
func (c *Cluster) writeTo(m *member, x commands) *op { return c.write(nil, m, 0, x.bytes, x.n, 1) }

// writeOne has a member propose a single small command.
func (c *Cluster) writeOne(m *member) *op {
	return c.writeTo(m, commands{n: 1, bytes: checkers.CommandHead})
}

func (m *member) propose(ops []*op, ps []core.Proposal) {
	m.note("propose", ops[0].Serial, uint64(len(ops)))
	if m.refusesCalls(ops...) {
		return
	}
	for i, o := range ops {
		o.proposal = ps[i]
	}
	m.call(func() {
		m.in.Commands = append(m.in.Commands, ops...)
		m.arrived()
	})
}

// Proposal implements member.Proposer.
func (o *op) Proposal(time.Duration) (p core.Proposal, wanted bool) {
	o.m.c.history.Proposed(&o.Op)
	p, o.proposal = o.proposal, p
	return p, true
}

func (m *member) answered(o *op) { m.c.history.Answered(m.Member, &o.Op) }

func (m *member) onPlaced(p *core.Placed) {
	o := m.machine.Unplaced(p.ID)
	m.answered(o)
	m.note("placed", o.Serial, uint64(p.At.Term), uint64(p.At.Index), record.Bit(p.Err != nil),
		record.Bit(p.Unknown))
	m.c.history.Placed(&o.Op, p)
	if p.Err == nil {
		o.Fate, o.At = checkers.Placed, p.At
	}
}

// Refused implements member.Command.
func (o *op) Refused(outcome raft.Outcome, err error) {
	o.err = err
	if outcome == raft.NotAppended {
		o.settle(checkers.NotAppended)
	} else {
		o.settle(checkers.Unknown)
	}
}

// Applied implements apply.Waiter.
func (o *op) Applied(at raft.LogID, value any, err error) {
	c := o.m.c
	switch {
	case err == nil && o.command != nil:
		o.command.answered(o, at, value)
		o.settle(checkers.Acked)
	case err == nil && o.chunk != nil:
		o.chunk.applied(at, value)
		o.settle(checkers.Acked)
	case err == nil:
		c.history.Acked(&o.Op, at, value)
		o.settle(checkers.Acked)
	default:
		c.check(!errors.Is(err, apply.ErrNotKept) || at.Index <= o.m.snapshots.Restored,
			"I21 one outcome", "m%d has not kept the result of write %d: %v", o.m.Index, o.Serial, err)
		o.Refused(raft.OutcomeOf(err), err)
	}
}

func (m *member) onReads(_ time.Duration, group []*decide.Read, answer core.ReadReady) {
	for _, r := range group {
		o := r.Caller.(*op)
		m.answered(o)
		m.note("served", o.Serial, uint64(answer.Index), record.Bit(answer.Err != nil))
		if answer.Err == nil {
			m.checkConfirmed(o, r.Lease)
			o.served(answer.Index)
		}
	}
}

// served checks and records the read index of a read operation.
func (o *op) served(i raft.Index) {
	o.m.c.history.Served(&o.Op, i)
	o.Fate, o.At.Index = checkers.Placed, i
}

// Ready implements member.Reader.
func (o *op) Ready(err error) {
	if err != nil {
		o.settle(checkers.NotAppended)
		return
	}
	s := o.m.snapshots
	o.m.c.history.Read(&o.Op, s.Machine.Cells[o.Key], s.At())
	o.settle(checkers.Acked)
}

// Abandoned implements member.Reader. It always returns false, so that a read is served and checked even after its
// client has timed out.
func (o *op) Abandoned() bool { return false }

func (o *op) settle(f checkers.Fate) {
	c := o.m.c
	o.Fate, o.End = f, c.now
	if i := slices.Index(o.m.open, o); i >= 0 {
		o.m.open = slices.Delete(o.m.open, i, i+1)
	}
	c.history.Settled(&o.Op)
	o.client.settled(o)
	if o.chunk != nil {
		o.chunk.settled(f)
	}
	if o.command != nil {
		o.command.settled(o)
	}
}

// crashed ends an operation whose member went down. The outcome of a write is then unknown.
func (o *op) crashed() {
	if o.Write {
		o.settle(checkers.Unknown)
	} else {
		o.settle(checkers.NotAppended)
	}
}

// call runs f, which simulates an API call by the application in the member's process. If that process is paused, f
// runs when it resumes.
func (m *member) call(f func()) {
	if m.paused {
		m.deferredCalls = append(m.deferredCalls, f)
		return
	}
	f()
}
