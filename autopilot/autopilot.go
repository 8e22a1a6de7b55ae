// Package autopilot runs a group without an operator. Machines with the same configuration found
// one group, and later ones join it. The leader keeps the wanted number of voters, spreads them
// over zones, and replaces the dead. It makes no change after which the group would tolerate fewer
// failures, according to [node.Node.Health].
//
// Call [Start] instead of [node.Start], on every member. docs/AUTOPILOT.md has the rules and their
// limits.
package autopilot

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/discovery"
	"github.com/jraft-go/jraft/internal/health"
	"github.com/jraft-go/jraft/internal/policy"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// changeTimeouts is how many election timeouts a change may take. Only learners that are up to date
// are promoted, so one that takes longer rests on a view that is no longer true.
const changeTimeouts = 5

// unfitTimeouts is for how many election timeouts a voter may be unhealthy, and keep its vote. That
// covers the restart of a process.
const unfitTimeouts = 10

// Pilot is the autopilot of one member. Its methods may be called concurrently.
type Pilot struct {
	node    *node.Node
	joiner  *joiner // nil without seeds
	policy  policy.Policy
	watch   policy.Watch
	timeout time.Duration // of elections
	log     *slog.Logger
	doing   atomic.Pointer[string]

	cancel  context.CancelFunc
	running sync.WaitGroup
}

// Start runs a member with an autopilot.
//
// With seeds, a machine's first start waits until it has found the group, or the founders are
// chosen. If ctx ends before that, the error says what was missing. Later starts wait for nobody,
// and ctx has no effect once Start has returned. Like [node.Start], whose errors it also returns,
// it does not wait for a leader.
//
// The autopilot logs what it does, and why, to member.Logger, or else to [slog.Default].
func Start(ctx context.Context, member node.Options, o Options) (*Pilot, error) {
	err := member.Validate()
	if o = o.withDefaults(&member); err == nil {
		err = o.validate(&member)
	}
	if err != nil {
		return nil, err
	}
	member.Group = cmp.Or(member.Group, "default")
	p := &Pilot{
		policy:  policy.Policy{Voters: o.Voters, StableAfter: o.StableAfter, DeadAfter: o.DeadAfter},
		timeout: electionTimeout(&member),
		log: cmp.Or(member.Logger, slog.Default()).
			With("group", string(member.Group), "peer", string(member.ID)),
	}
	p.policy.UnfitAfter = unfitTimeouts * p.timeout
	p.watch.Interval = p.timeout / discovery.RoundsPerTimeout
	p.doing.Store(new(string))
	if o.joins() {
		p.joiner = &joiner{o: o, member: member, log: p.log, pause: p.watch.Interval}
		p.node, err = p.joiner.start(ctx)
	} else {
		p.node, err = node.Start(member)
	}
	if err != nil {
		return nil, err
	}
	ctx, p.cancel = context.WithCancel(context.WithoutCancel(ctx))
	p.running.Go(func() { p.repeat(ctx, p.steer) })
	if p.joiner != nil {
		p.running.Go(func() {
			defer p.joiner.unregister()
			p.repeat(ctx, p.joiner.keepInTouch)
		})
	}
	return p, nil
}

// Node returns the member.
func (p *Pilot) Node() *node.Node { return p.node }

// Doing says, for people, which change the autopilot is making or what it waits for, and why. It is
// empty if there is nothing to do, or this member does not lead.
func (p *Pilot) Doing() string { return *p.doing.Load() }

// Stop ends the autopilot, and then stops the member with [node.Node.Stop]. The member stays in the
// group. The autopilot also ends soon after its member does.
func (p *Pilot) Stop(ctx context.Context) error {
	p.cancel()
	p.running.Wait()
	return p.node.Stop(ctx)
}

func (p *Pilot) repeat(ctx context.Context, f func(context.Context)) {
	for {
		f(ctx)
		select {
		case <-time.After(p.watch.Interval):
		case <-p.node.Done():
			return
		case <-ctx.Done():
			return
		}
	}
}

// steer looks at the group, and makes at most one change.
func (p *Pilot) steer(ctx context.Context) {
	look := p.look()
	g, ok := p.watch.See(&look)
	if !ok {
		p.doing.Store(new(string))
		return
	}
	if p.joiner != nil {
		g.Applicants = p.joiner.applicants()
	}
	step := p.policy.Plan(&g)
	text := step.String()
	news := *p.doing.Swap(&text) != text
	if news && text != "" {
		p.log.Info("autopilot: " + text)
	}
	if len(step.Peers()) == 0 {
		return
	}
	err := p.change(ctx, step, look.Configuration.Index)
	if err != nil && news && !errors.Is(err, context.Canceled) {
		p.log.Warn("autopilot: a change has failed, and is tried again if it is still needed",
			"change", text, "error", err)
	}
	if p.watch.Tried(step); p.joiner != nil {
		p.joiner.dismiss(step.Peers())
	}
}

// change makes a step that was planned for the configuration at an index.
func (p *Pilot) change(ctx context.Context, step policy.Step, index raft.Index) error {
	if p.joiner != nil {
		if err := p.joiner.noteDead(step.Remove, index); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeouts*p.timeout)
	defer cancel()
	_, err := p.node.ChangePeers(ctx, append(changes(step), node.IfIndex(index))...)
	return err
}

// look reads the status before the verdict. If the members change in between, IfIndex notices.
func (p *Pilot) look() policy.Look {
	s := p.node.Status()
	l := policy.Look{ID: s.ID, Term: s.Term, Configuration: s.Configuration}
	if s.Role == node.Leader {
		h := p.node.Health()
		l.Verdict = health.Verdict{CanCommit: h.CanCommit, Unconfirmed: h.Unconfirmed}
		for _, f := range h.Problems {
			l.Verdict.Problems = append(l.Verdict.Problems, health.Finding(f))
		}
	}
	return l
}

func changes(s policy.Step) (list []node.Change) {
	for _, p := range s.Add {
		list = append(list, node.AddLearner(p))
	}
	for _, p := range s.Move {
		list = append(list, node.SetAddr(p.ID, p.Addr))
	}
	for _, p := range s.Promote {
		list = append(list, node.Promote(p.ID))
	}
	for _, p := range s.Demote {
		list = append(list, node.Demote(p.ID))
	}
	for _, p := range s.Remove {
		list = append(list, node.Remove(p.ID))
	}
	return list
}
