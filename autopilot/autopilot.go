// Package autopilot runs a group without an operator. Machines with the same settings
// bootstrap one group, and later ones join it. The leader keeps the wanted number of voters,
// spreads them over zones, and replaces dead ones. It makes no change after which the group would
// tolerate fewer failures, according to [node.Node.Health].
//
// Package service runs the autopilot for you. A program that embeds a member calls [Start] or
// [Launch] instead of [node.Start], on every member. docs/AUTOPILOT.md has the rules and their
// limits.
package autopilot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/operate/discovery"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/internal/operate/policy"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// changeTimeouts is how many election timeouts a membership change may take. Only learners that are up to date are
// promoted, so a change that takes longer was planned on outdated information.
const changeTimeouts = 5

// unfitTimeouts is how many election timeouts an unhealthy voter keeps its vote. The time is long enough for a process
// to restart.
const unfitTimeouts = 10

// Pilot is the autopilot of one member. Its methods may be called concurrently.
type Pilot struct {
	drainsHandle

	member  node.Options
	joiner  *joiner // nil if there are no seeds
	policy  policy.Policy
	watch   policy.Watch
	timeout time.Duration // the election timeout
	log     *slog.Logger
	doing   atomic.Pointer[activity] // the last decision that this member made as the leader

	started chan struct{} // closed when node or err is set
	node    *node.Node
	err     error

	life    context.Context // canceled by Stop
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// drainsHandle is a hook for package cluster. Through it, the autopilot replaces voters whose processes are being
// drained. It also transfers leadership if a process needs the leader but can't reach it.
type drainsHandle = bridge.Drains

// Start runs a member with an autopilot.
//
// With seeds, a machine's first start waits until it has found the group, or the initial voters are chosen. If ctx ends
// before that, the error says what was missing. Later starts wait for nobody, and ctx has no effect once Start has
// returned. Like [node.Start], whose errors it also returns, it does not wait for a leader.
//
// The autopilot logs what it does, and why, to member.Logger, or else to [slog.Default].
func Start(ctx context.Context, member node.Options, o Options) (*Pilot, error) {
	p, err := newPilot(ctx, member, o)
	if err != nil {
		return nil, err
	}
	if p.start(ctx); p.err != nil {
		p.cancel()
		return nil, p.err
	}
	return p, nil
}

// Launch is [Start] in the background: it returns once it has checked the options, and [Pilot.Wait] returns the result.
// So a service can answer probes, show what it waits for, and accept a request to bootstrap before there is a group;
// see admin.PilotHandler.
func Launch(ctx context.Context, member node.Options, o Options) (*Pilot, error) {
	p, err := newPilot(ctx, member, o)
	if err != nil {
		return nil, err
	}
	p.running.Go(func() {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(p.life, cancel)()
		p.start(ctx)
	})
	return p, nil
}

func newPilot(ctx context.Context, member node.Options, o Options) (*Pilot, error) {
	err := member.Validate()
	if o = o.withDefaults(&member); err == nil {
		err = o.validate(&member)
	}
	if err != nil {
		return nil, bridge.Setting(err)
	}
	member.Group = cmp.Or(member.Group, "default")
	p := &Pilot{
		member: member, timeout: electionTimeout(&member), started: make(chan struct{}),
		policy: policy.Policy{Voters: o.Voters, StableAfter: o.StableAfter, DeadAfter: o.DeadAfter},
		log: cmp.Or(member.Logger, slog.Default()).
			With("group", string(member.Group), "peer", string(member.ID)),
	}
	p.policy.UnfitAfter = unfitTimeouts * p.timeout
	p.watch.Interval = p.timeout / discovery.RoundsPerTimeout
	p.doing.Store(&activity{})
	if o.joins() {
		p.joiner = &joiner{o: o, member: member, log: p.log, pause: p.watch.Interval,
			drains: &p.drainsHandle}
	}
	p.life, p.cancel = context.WithCancel(context.WithoutCancel(ctx))
	return p, nil
}

// start starts the member, and then the autopilot's loops.
func (p *Pilot) start(ctx context.Context) {
	defer close(p.started)
	if p.joiner != nil {
		p.node, p.err = p.joiner.start(ctx)
	} else {
		p.node, p.err = node.Start(p.member)
	}
	if p.err != nil {
		return
	}
	p.running.Go(func() { p.repeat(p.life, p.steer) })
	if p.joiner != nil {
		p.running.Go(func() {
			defer p.joiner.unregister()
			p.repeat(p.life, p.joiner.keepInTouch)
		})
	}
}

// Wait blocks until the member runs and returns it, or returns the error that [Start] would have returned. To stop
// waiting, cancel the context that was passed to [Launch], or call [Pilot.Stop].
func (p *Pilot) Wait() (*node.Node, error) {
	<-p.started
	return p.node, p.err
}

func (p *Pilot) starting() bool {
	select {
	case <-p.started:
		return false
	default:
		return true
	}
}

// Node returns the member. After [Launch] it is nil until the member runs.
func (p *Pilot) Node() *node.Node {
	if p.starting() {
		return nil
	}
	return p.node
}

// Member identifies the member, even before it runs. It also reports whether the machine is still seeking a group: it
// has no data, and neither knows of a group nor has helped to bootstrap one.
func (p *Pilot) Member() (m transport.Member, seeking bool) {
	m = transport.Member{Cluster: p.member.Cluster, Group: p.member.Group, ID: p.member.ID}
	return m, p.joiner != nil && p.joiner.seeking.Load()
}

// Bootstrap makes the seeds bootstrap the group although their members have [node.BootstrapNever]. Call it once, on any
// one machine, after [Launch]. It returns when that machine's member runs. If the group exists and the machine hears of
// it, nothing is bootstrapped, and that is no error.
//
// The request lasts until ctx ends. The error then says what was missing. If the seeds had already agreed, the group
// may still be created; repeating the call does no harm.
func (p *Pilot) Bootstrap(ctx context.Context) error {
	if _, seeking := p.Member(); seeking && p.joiner.o.Expect == 0 {
		return fmt.Errorf("autopilot: %w: Expect is 0, so this machine only joins", errors.ErrUnsupported)
	}
	if p.joiner != nil {
		p.joiner.orders.Add(1)
		defer p.joiner.orders.Add(-1)
	}
	select {
	case <-p.started:
		return p.err
	case <-ctx.Done():
		return fmt.Errorf("autopilot: there is no group yet: %w: %s", ctx.Err(), p.Doing())
	}
}

// Doing returns a human-readable description of what the autopilot is doing or waiting for, and why. On the leader that
// is the next membership change; on a machine outside the group, the reason why it can't join. It is empty if there is
// nothing to do.
func (p *Pilot) Doing() string {
	outside := ""
	if p.joiner != nil {
		outside = p.joiner.whyOutside()
	}
	switch {
	case p.starting():
		return cmp.Or(outside, "the member is starting")
	case p.err != nil:
		return p.err.Error()
	}
	doing := p.doing.Load()
	if doing.configuration != 0 && doing.configuration != p.node.Status().Configuration.Index {
		// The membership has changed since the autopilot's last decision, so don't report that outdated decision.
		return outside
	}
	return cmp.Or(doing.text+doing.failure, outside)
}

// activity is what the leader's autopilot has decided in its last round.
type activity struct {
	text string
	// failure explains why the membership change has failed. It is appended to the field text, so it starts with a
	// separator.
	failure string
	// configuration is the log index of the configuration on which the autopilot based this decision. It is 0 while the
	// autopilot is executing a membership change.
	configuration raft.Index
}

// Stop ends the autopilot, and then stops the member with [node.Node.Stop]. The member stays in the
// group. The autopilot also ends soon after its member does.
func (p *Pilot) Stop(ctx context.Context) error {
	p.cancel()
	p.running.Wait()
	if p.node == nil {
		return nil
	}
	return p.node.Stop(ctx)
}

// Leave asks the leader to remove this member, and returns once the member has been removed. Call [Pilot.Stop]
// afterwards. A voter is removed only when a stable learner can replace it, so it is safe for several members to leave
// at once. If the machine starts again, with or without its data, it joins as a new member.
//
// Leave requires that seeds are configured, and that the leader runs a release that supports Leave. If ctx ends first,
// the member keeps asking to be removed until it is stopped.
func (p *Pilot) Leave(ctx context.Context) error {
	n := p.Node()
	if p.joiner == nil || n == nil {
		return fmt.Errorf("autopilot: %w: only a running member with seeds can leave",
			errors.ErrUnsupported)
	}
	p.joiner.leave()
	for {
		// Wait one interval before checking whether this member has left the group. It may have asked to join just
		// before, and the leader may still be about to add it.
		select {
		case <-time.After(p.watch.Interval):
		case <-n.Done():
			return fmt.Errorf("autopilot: the member has not left: %w", cmp.Or(n.Err(), raft.ErrStopped))
		case <-ctx.Done():
			return fmt.Errorf("autopilot: the member has not left yet: %w", ctx.Err())
		}
		if s := n.Status(); s.Removed || s.Configuration.Index == 0 {
			return nil
		}
	}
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

// steer inspects the group, and makes at most one membership change.
func (p *Pilot) steer(ctx context.Context) {
	look := p.look()
	g, ok := p.watch.See(&look)
	if !ok {
		p.doing.Store(&activity{text: look.Hindrance()})
		return
	}
	if p.joiner != nil {
		g.Applicants = p.joiner.applicants()
		p.joiner.markLeavers(g.Members)
	}
	for i := range g.Members {
		if m := &g.Members[i]; bridge.Drained(&p.drainsHandle, m.ID) {
			m.Ineligible, m.Rank = true, math.MaxInt32
			if m.AilingFor > 0 {
				// The member is to lose its vote anyway, so don't wait for it to recover. In a crash loop it would be
				// neither unhealthy nor stable for long enough.
				m.AilingFor = max(m.AilingFor, p.policy.UnfitAfter)
			}
		}
	}
	step := p.policy.Plan(&g)
	text := step.String()
	news := p.doing.Swap(&activity{text: text}).text != text
	done := &activity{text: text, configuration: look.Configuration.Index}
	defer p.doing.Store(done)
	if news && text != "" {
		p.log.Info("autopilot: " + text)
	}
	if len(step.Peers()) == 0 {
		return
	}
	err := p.change(ctx, step, look.Configuration.Index)
	if err != nil {
		done.failure = "; that has failed: " + err.Error()
	}
	if err != nil && news && !errors.Is(err, context.Canceled) {
		p.log.Warn("autopilot: a membership change failed, and will be retried if it is still needed",
			"change", text, "error", err)
	}
	if p.watch.Tried(step); p.joiner != nil {
		p.joiner.dismiss(step.Peers())
	}
}

// change executes a step that was planned for the configuration at index.
func (p *Pilot) change(ctx context.Context, step policy.Step, index raft.Index) error {
	if p.joiner != nil {
		if err := p.joiner.noteDead(step.Remove, index); err != nil {
			return err
		}
	}
	// Adding a voter needs no timeout here: ChangePeers gives up by itself when the new voter makes no progress.
	if len(step.AddVoter) == 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, changeTimeouts*p.timeout)
		defer cancel()
	}
	_, err := p.node.ChangePeers(ctx, append(changes(step), node.IfIndex(index))...)
	return err
}

// look collects the group state from which the autopilot plans its next membership change. It reads the configuration
// before the health report. If the membership changes between the two reads, the plan has an outdated configuration
// index, and node.IfIndex rejects it.
func (p *Pilot) look() policy.Look {
	s := p.node.Status()
	l := policy.Look{ID: s.ID, Term: s.Term, Configuration: s.Configuration}
	if p.joiner != nil {
		l.Moved = p.joiner.locate()
	}
	if s.Role == node.Leader {
		h := p.node.Health()
		l.Verdict = health.Verdict{Leads: true, CanCommit: h.CanCommit, Unconfirmed: h.Unconfirmed}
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
	for _, p := range s.AddVoter {
		list = append(list, node.Add(p))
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
