package sim

import (
	"errors"
	"fmt"
	"strings"

	"github.com/jraft-go/jraft/internal/core"
	decide "github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/raft"
)

// pipelineDepth is how many commands a simulated pipeline has in flight. It is below checkers.MaxAnswers.
const pipelineDepth = 4

// pipelineClient submits the commands of one session after another through the production pipeline. Unlike a member's own
// pipeline, it also abandons attempts, and turns to other members, so that old attempts overtake new ones.
type pipelineClient struct {
	c     *Cluster
	index int
	draw  *swarm.Stream
	begun int
}

// pipelineRun is one session of a pipelineClient.
type pipelineRun struct {
	*pipelineClient
	id       raft.SessionID
	via      *member
	pipeline decide.Pipeline[*pipedCommand]
}

type pipedCommand struct {
	decide.Piped
	position, serial uint64
}

// pipedAttempt is one proposal of a command, or of the beginning of a session.
type pipedAttempt struct {
	run    *pipelineRun
	serial uint64
	// end is nil once it has been called.
	end func(raft.Outcome, error)
}

func (v *pipelineClient) begin() {
	v.c.after(v.draw.Wait(v.c.swarm.Election), func() {
		if !v.c.serving {
			return
		}
		v.begun++
		r := &pipelineRun{pipelineClient: v, id: raft.SessionID(fmt.Sprintf("%08d%08d", v.index, v.begun))}
		r.move()
		r.propose(message.Session{Op: message.SessionBegin, ID: r.id}, 0, func(o raft.Outcome, _ error) {
			if o == raft.Committed {
				r.submit()
			} else {
				v.begin()
			}
		})
	})
}

func (r *pipelineRun) move() { r.via = r.c.members[r.draw.Pick(len(r.c.members))] }

// submit adds some commands, and calls itself again until the pipeline has failed.
func (r *pipelineRun) submit() {
	if r.draw.Chance(0.002) || !r.c.serving {
		r.pipeline.Fail(nil, errImpatient)
	}
	for n := 1 + r.draw.Pick(pipelineDepth); n > 0 && r.pipeline.Len() < pipelineDepth; n-- {
		x := &pipedCommand{position: r.c.history.PipelineSubmitted(r.id)}
		x.serial = uint64(r.index+1)<<40 | uint64(r.begun)<<20 | x.position
		r.c.check(r.pipeline.Add(x), "I35 not vacuous", "a pipeline has no room")
	}
	r.advance()
	if r.pipeline.HasFailed() {
		r.begin()
		return
	}
	r.c.after(r.draw.Wait(r.c.swarm.Heartbeat), r.submit)
}

// advance does all that the pipeline asks for.
func (r *pipelineRun) advance() {
	counts := &r.c.report.Sessions.Pipelines
	for x, ok := r.pipeline.Pop(); ok; x, ok = r.pipeline.Pop() {
		r.c.history.PipelineReported(r.id, x.position, x.serial, x.Outcome)
		switch x.Outcome {
		case raft.Committed:
			counts.Applied++
		case raft.Unknown:
			counts.Unknown++
		default:
			counts.NotAppended++
		}
	}
	for x, ok := r.pipeline.Next(); ok; x, ok = r.pipeline.Next() {
		r.send(x, func(o raft.Outcome, cause error) { r.pipeline.Tried(x, o, cause) })
	}
	if x, tries, ok := r.pipeline.Retry(); ok {
		r.retry(x, tries)
	}
}

// retry sends a command alone until its outcome is final.
func (r *pipelineRun) retry(x *pipedCommand, tries decide.Attempts) {
	counts := &r.c.report.Sessions.Pipelines
	r.send(x, func(o raft.Outcome, cause error) {
		if o != raft.Committed {
			_, o = tries.Failed(o, cause)
		}
		switch {
		case o == raft.Committed:
			counts.Resumed++
		case errors.Is(cause, raft.ErrSessionExpired) && strings.Contains(cause.Error(), "undone"):
			counts.Undone++
		case errors.Is(cause, raft.ErrSessionExpired):
			counts.Expired++
		case r.draw.Chance(0.98):
			r.move()
			r.c.after(r.draw.Wait(r.c.swarm.Heartbeat), func() {
				if !x.HasEnded() {
					r.retry(x, tries)
				}
			})
			return
		}
		r.pipeline.Retried(x, o, cause)
	})
}

// send makes one attempt, and calls end unless the command has ended meanwhile.
func (r *pipelineRun) send(x *pipedCommand, end func(raft.Outcome, error)) {
	entry := r.pipeline.Header(r.id, x)
	entry.Command = r.c.command(x.serial, checkers.SessionKey, 0)
	r.propose(entry, x.serial, func(o raft.Outcome, cause error) {
		if !x.HasEnded() {
			end(o, cause)
			r.advance()
		}
	})
}

func (r *pipelineRun) propose(entry message.Session, serial uint64, end func(raft.Outcome, error)) {
	c, m, a := r.c, r.via, &pipedAttempt{run: r, serial: serial, end: end}
	if !c.serving || !m.up() || m.hostile != nil {
		a.finish(raft.NotAppended, raft.ErrNoLeader)
		return
	}
	o, p := c.newOp(nil, m, 0, true), core.Proposal{Data: entry.Append(nil), Kind: raft.EntrySession}
	if r.draw.Chance(0.03) {
		// This command is refused, and the next one is appended in the same term.
		p.ExpectTerm = m.Status.Term + 1
	}
	o.Chunk, o.command, o.Bytes, o.ExpectTerm = true, a, len(p.Data), p.ExpectTerm
	c.after(r.draw.Wait(4*c.swarm.Election), func() { a.finish(raft.Unknown, errImpatient) })
	m.propose([]*op{o}, []core.Proposal{p})
}

// finish reports the first outcome of the attempt. It does so in an event of its own, because a member may be in the middle of a turn.
func (a *pipedAttempt) finish(o raft.Outcome, cause error) {
	if end := a.end; end != nil {
		a.end = nil
		a.run.c.after(0, func() { end(o, cause) })
	}
}

func (a *pipedAttempt) answered(o *op, at raft.LogID, value any) {
	a.run.c.history.SessionAnswered(&o.Op, a.serial, at, value)
}

func (a *pipedAttempt) settled(o *op) {
	c := a.run.c
	switch {
	case errors.Is(o.err, raft.ErrSessionExpired):
		c.history.SessionExpired(&o.Op, a.end != nil)
		a.finish(raft.OutcomeOf(o.err), o.err)
	case errors.Is(o.err, apply.ErrNoResult):
		c.history.ResultLost(&o.Op, a.serial)
		a.finish(raft.Committed, o.err)
	case o.Fate == checkers.Acked:
		a.finish(raft.Committed, nil)
	case o.Fate == checkers.NotAppended:
		if errors.Is(o.err, apply.ErrOutOfOrder) {
			c.report.Sessions.Pipelines.OutOfOrder++
		}
		a.finish(raft.NotAppended, o.err)
	default:
		a.finish(raft.Unknown, o.err)
	}
}
