package sim

import (
	"errors"
	"fmt"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	decide "github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/raft"
)

// sessionClient is a client that uses sessions. It retries a command on any member until it knows the outcome, and
// has up to three commands in flight. It uses the production code for numbering and retries.
type sessionClient struct {
	c       *Cluster
	index   int
	draw    *swarm.Stream
	id      raft.SessionID // the current session
	begun   int
	numbers decide.Numbers
}

// sessionCommand tracks one request of a client session across its retries. The request is a command, or opens or
// closes the session.
type sessionCommand struct {
	v       *sessionClient
	entry   message.Session
	serial  uint64
	tries   decide.Attempts
	attempt *op // the latest attempt
	over    bool
}

// sessionCaller gets the outcome of an attempt in a session.
type sessionCaller interface {
	// answered is called before settled if the attempt has a result.
	answered(o *op, at raft.LogID, value any)
	settled(o *op)
}

func (c *Cluster) startSessionClients() {
	for i := range c.swarm.Visitors {
		if c.Pipelines && i%2 == 0 {
			(&pipelineClient{c: c, index: i, draw: swarm.NewStream(c.Seed, 8000+uint64(i))}).begin()
			continue
		}
		v := &sessionClient{c: c, index: i, draw: swarm.NewStream(c.Seed, 8000+uint64(i))}
		v.begin()
	}
}

// begin opens a new client session. Each call uses a fresh session ID, even when it retries a failed attempt.
func (v *sessionClient) begin() {
	v.begun++
	v.id, v.numbers = raft.SessionID(fmt.Sprintf("%08d%08d", v.index, v.begun)), decide.Numbers{}
	v.send(&sessionCommand{v: v, entry: message.Session{Op: message.SessionBegin, ID: v.id}})
}

// next sends another command of the present session after a while.
func (v *sessionClient) next() {
	id := v.id
	v.c.after(v.draw.Wait(v.c.swarm.ThinkTime), func() {
		number, answered, ok := v.numbers.Next()
		if id != v.id || !ok || !v.c.serving {
			return
		}
		s := uint64(v.index+1)<<40 | uint64(v.begun)<<20 | number
		v.send(&sessionCommand{v: v, serial: s, tries: decide.Attempts{All: true}, entry: message.Session{
			Op: message.SessionCommand, ID: id, Number: number, Answered: answered,
			Command: v.c.command(s, checkers.SessionKey, 0),
		}})
	})
}

// send proposes x at a random member, and treats the attempt as failed after a random timeout. If that member is down,
// it tries again later.
func (v *sessionClient) send(x *sessionCommand) {
	c := v.c
	m, patience := c.members[v.draw.Pick(len(c.members))], v.draw.Wait(c.swarm.Election)
	if !c.serving || x.over {
		return
	}
	if !m.up() || m.hostile != nil {
		c.after(v.draw.Wait(c.swarm.Election), func() { v.send(x) })
		return
	}
	o := c.newOp(nil, m, 0, true)
	o.Chunk, o.command, x.attempt = true, x, o
	data := x.entry.Append(nil)
	o.Bytes = len(data)
	c.after(patience, func() { x.failed(o, raft.Unknown, errImpatient) })
	m.propose([]*op{o}, []core.Proposal{{Data: data, Kind: raft.EntrySession}})
}

// answered checks and counts the result of o, one attempt of command x. The attempt may already have timed out.
func (x *sessionCommand) answered(o *op, at raft.LogID, value any) {
	c := x.v.c
	c.history.SessionAnswered(&o.Op, x.serial, at, value)
	c.report.Sessions.Answered++
	if at != o.At {
		c.report.Sessions.Repeated++
	}
}

// settled handles the outcome of o, one attempt of command x, even after a timeout.
func (x *sessionCommand) settled(o *op) {
	switch {
	case errors.Is(o.err, raft.ErrSessionExpired):
		x.v.c.history.SessionExpired(&o.Op, !x.over)
		x.v.c.report.Sessions.Expired++
		x.failed(o, raft.OutcomeOf(o.err), o.err)
	case errors.Is(o.err, apply.ErrNoResult):
		x.v.c.history.ResultLost(&o.Op, x.serial)
		x.v.c.report.Sessions.NoResult++
		x.succeeded()
	case o.Fate == checkers.NotAppended:
		x.failed(o, raft.NotAppended, o.err)
	case o.Fate != checkers.Acked:
		x.failed(o, raft.Unknown, o.err)
	default:
		x.succeeded()
	}
}

// succeeded finishes x, and schedules the client's next command. Occasionally it closes the session and opens a new one
// instead.
func (x *sessionCommand) succeeded() {
	if x.over {
		return
	}
	x.end()
	switch v := x.v; {
	case x.entry.Op == message.SessionEnd:
	case x.entry.Op == message.SessionBegin:
		v.next()
		v.next()
		v.next()
	case x.entry.ID == v.id && v.draw.Chance(0.02):
		v.send(&sessionCommand{v: v, entry: message.Session{Op: message.SessionEnd, ID: v.id}})
		v.begin()
	default:
		v.next()
	}
}

// failed retries the command, unless its session has expired or the client gives up.
func (x *sessionCommand) failed(o *op, outcome raft.Outcome, cause error) {
	// Ignore failures of finished commands and of outdated attempts. Don't retry closing a session either, because the
	// session will expire anyway.
	if x.over || x.attempt != o || x.entry.Op == message.SessionEnd {
		return
	}
	v, begins := x.v, x.entry.Op == message.SessionBegin
	pause, givesUp := v.draw.Wait(v.c.swarm.Election), v.draw.Chance(0.1)
	_, outcome = x.tries.Failed(outcome, cause)
	expired := errors.Is(cause, raft.ErrSessionExpired)
	if !begins && !expired && !givesUp {
		x.attempt = nil
		v.c.after(pause, func() { v.send(x) })
		return
	}
	x.end()
	if !begins {
		v.c.history.SessionGivenUp(x.serial, outcome)
	}
	v.c.after(pause+time.Microsecond, func() {
		switch {
		case x.entry.ID != v.id || !v.c.serving:
		case begins || expired:
			v.begin()
		default:
			v.next()
		}
	})
}

func (x *sessionCommand) end() {
	x.over = true
	if x.entry.Op == message.SessionCommand && x.entry.ID == x.v.id {
		x.v.numbers.Answered(x.entry.Number)
	}
}
