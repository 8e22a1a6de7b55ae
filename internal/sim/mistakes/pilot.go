package mistakes

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/bootstrap"
	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/operate/discovery"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/internal/operate/policy"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/replicator"
)

const pause = election / discovery.RoundsPerTimeout

// pilot simulates package autopilot on one machine: it discovers peers, and makes automatic membership changes. Each
// restart of the machine creates a new pilot.
type pilot struct {
	*machine
	fleet *fleet
	agent *discovery.Agent
	watch policy.Watch

	// orderedUntil is the expiry time of an operator's request to bootstrap the group on this machine.
	orderedUntil time.Duration
}

func (f *fleet) boot(m *machine) {
	p := &pilot{machine: m, fleet: f, watch: policy.Watch{Interval: pause}}
	mode := bootstrap.IfEmpty
	if f.manual {
		mode = f.unaskedMode()
	}
	o := discovery.Options{
		Self: m.Peer, Expect: f.expect, Unanimous: f.seeds == nil, Manual: !m.bootstrapFacts(mode, f.seeds).IsAllowed(),
		Random: f.draw.Pcg.Uint64(),
		Save: func(r discovery.Record) error {
			if m.savesNoRecord {
				return errDiskFull
			}
			m.disk.record = r
			f.checkChosen(m, r.Chosen)
			f.checkOrigin(m, r.Origin)
			return nil
		},
	}
	// Errors from the agent are ignored in this file, because they only say that the disk is full, and the agent retries.
	p.agent, _ = discovery.New(o, m.disk.record)
	m.pilot = p
	p.round()
	p.steer()
}

func (p *pilot) after(d time.Duration, f func()) {
	p.w.After(d, func() {
		if p.machine.pilot == p {
			f()
		}
	})
}

func (m *machine) look() policy.Look {
	facts := m.member.Facts()
	s, v := facts.Status, health.Judge(&facts)
	look := policy.Look{
		ID: m.ID, Term: s.Term, Configuration: s.Configuration, Verdict: v, Moved: s.Relocated,
	}
	for _, p := range s.Peers {
		if p.State == replicator.Replicate.String() {
			look.Replicating = append(look.Replicating, p.ID)
		}
	}
	return look
}

func (p *pilot) observe() {
	s := p.member.Status()
	m := discovery.Member{Configuration: s.Configuration, Commit: s.Committed, Removed: s.Removed, Avoided: s.Avoided}
	m.Leader.ID = s.Leader
	m.Leader.Addr, _ = p.member.Address(s.Leader)
	for _, f := range p.look().Verdict.Problems {
		if f.Kind == health.Silent {
			m.Silent = append(m.Silent, f.Member)
		}
	}
	_ = p.agent.Observe(m)
}

func (p *pilot) round() {
	p.agent.Order(p.w.Now() < p.orderedUntil)
	if peers, ok := p.agent.Settled(); ok && p.member == nil {
		p.startMember(peers)
	}
	if p.member != nil {
		p.observe()
	}
	card, to := p.agent.Begin(p.fleet.resolve(p.machine))
	replies := map[string]discovery.Card{}
	for _, addr := range to {
		card.To = addr
		p.fleet.callStranger(card, replies)
		p.carry(addr, card, func(other *pilot, c discovery.Card) {
			if reply, err := other.answer(c); err == nil {
				other.carry(p.Addr, reply, func(_ *pilot, c discovery.Card) { replies[addr] = c })
			}
		})
	}
	p.after(p.w.draw.Between(pause/8, pause/2), func() {
		if hurry, _ := p.agent.End(replies); hurry {
			p.after(0, p.round)
			p.fleet.disturb(p.machine)
		} else {
			p.after(pause, p.round)
		}
	})
}

func (p *pilot) answer(c discovery.Card) (discovery.Card, error) {
	leads := p.situation.Role == core.Leader
	if leads {
		p.observe()
	}
	return p.agent.Answer(c, leads)
}

// carry sends the peer discovery message c to addr over the simulated network. It calls arrive on delivery, unless the
// message is lost.
func (p *pilot) carry(addr string, c discovery.Card, arrive func(*pilot, discovery.Card)) {
	p.w.checkDialed(p.machine, addr)
	p.w.travel(func() {
		for _, to := range p.w.machines {
			if to.Addr == addr && to.pilot != nil && p.w.connected(p.machine, to) {
				arrive(to.pilot, c)
			}
		}
	})
}

func (p *pilot) steer() {
	p.after(pause, p.steer)
	if p.member == nil {
		return
	}
	p.input(func(now time.Duration) { p.member.SetHints(now, p.agent.Hints()) })
	look := p.look()
	g, ok := p.watch.See(&look)
	if !ok {
		return
	}
	p.observe()
	g.Applicants = p.agent.Applicants()
	p.fleet.checkApplicants(g.Applicants)
	s := p.fleet.policy.Plan(&g)
	if len(s.Peers()) == 0 {
		return
	}
	p.w.Note(p.index, "AUTOPILOT: "+s.String())
	edits := slices.DeleteFunc([]message.Edit{
		{Kind: message.EditAddLearner, Peers: s.Add}, {Kind: message.EditAddr, Peers: s.Move},
		{Kind: message.EditPromote, Peers: s.Promote}, {Kind: message.EditDemote, Peers: s.Demote},
		{Kind: message.EditRemove, Peers: s.Remove}, {Kind: message.EditAdd, Peers: s.AddVoter},
	}, func(e message.Edit) bool { return len(e.Peers) == 0 })
	p.fleet.checkStep(p.machine, &look.Configuration, s, edits)
	_ = p.agent.NoteDead(s.Remove, look.Configuration.Index)
	card, to := p.agent.AnnounceDead(s.Remove)
	for _, addr := range to {
		card.To = addr
		p.carry(addr, card, func(other *pilot, c discovery.Card) { _, _ = other.answer(c) })
	}
	var id uint64
	p.input(func(now time.Duration) { id = p.member.Change(now, look.Configuration.Index, edits...) })
	if len(s.AddVoter) == 0 {
		p.later(5*election, func(now time.Duration) { p.member.Withdraw(now, id, raft.ErrCatchUp) })
	}
	p.watch.Tried(s)
	p.agent.Dismiss(s.Peers())
}
