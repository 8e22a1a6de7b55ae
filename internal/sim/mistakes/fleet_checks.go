package mistakes

import (
	"slices"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/operate/discovery"
	"github.com/jraft-go/jraft/internal/operate/policy"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/raft"
)

// These are the invariants' numbers and titles in docs/internals/INVARIANTS.md.
const (
	oneGroup   = "I80 the seeds found one group"
	doesNoHarm = "I81 the autopilot does no harm"
	takesShape = "I82 an unattended group takes shape"
	keepsApart = "I83 machines keep to their own group"
	staysOut   = "I84 an operator's removal lasts"
)

// verdictDelay is how long a leader's health report may take to show that a member has failed or recovered.
const verdictDelay = 4 * election

// checkChosen checks that all machines choose the same initial voters (invariant I80). If bootstrapping is manual, no
// machine may choose them before the operator has requested the bootstrap.
func (f *fleet) checkChosen(m *machine, chosen []discovery.Founder) {
	if len(chosen) > 0 {
		f.Note(m.index, "knows the founders")
		f.check(f.chosen == nil || slices.Equal(chosen, f.chosen), oneGroup,
			"m%d takes %v for the founders, another machine %v", m.index, chosen, f.chosen)
		f.check(f.chosen != nil || f.ordered || !f.manual, oneGroup, "nobody has ordered a founding")
		f.chosen = chosen
	}
}

// checkLife checks that the machines have bootstrapped only one group (invariant I80). The second argument is the
// random ID that m's group got at bootstrap, and must be the same in every call.
func (f *fleet) checkLife(m *machine, life uint64) {
	f.check(f.life == 0 || life == f.life, oneGroup, "m%d applies a command of life %x, another of %x",
		m.index, life, f.life)
	f.life = life
}

// checkStep checks that a membership change planned by the autopilot on leader l does no harm, such as lowering the
// group's fault tolerance (invariant I81). It judges by which machines are really running and reachable, not by the
// leader's view.
func (f *fleet) checkStep(l *machine, conf *raft.Configuration, s policy.Step, e []message.Edit) {
	next, err := message.ApplyEdits(conf, e)
	f.check(err == nil, doesNoHarm, "%v: %v", s, err)
	f.checkKinds(conf, &next, s)
	f.checkPromoted(s)
	f.counts["adds"] += len(s.Add)
	f.counts["moves"] += len(s.Move)
	f.counts["promotes"] += len(s.Promote)
	f.counts["demotes"] += len(s.Demote)
	f.counts["removes"] += len(s.Remove)
	f.check(f.removed == nil || !slices.Contains(s.Add, f.removed.Peer), staysOut, "%v", s)
	for _, p := range s.Remove {
		silent := f.Now() - l.answered[p.ID]
		f.check(silent >= f.policy.DeadAfter, doesNoHarm, "%v, but it answered %v ago", s, silent)
	}
	// Skip the remaining checks during and shortly after faults, because the leader may not know yet which machines
	// have failed.
	if f.Excuse(checkers.LateVerdict, f.stormy || f.Now() < f.quietAt) {
		return
	}
	works := func(p raft.Peer) bool {
		addr, _ := l.member.Address(p.ID)
		return f.reach(l, addr) == f.machine(p.ID)
	}
	for _, p := range s.Move {
		f.check(f.machine(p.ID).Addr == p.Addr, doesNoHarm, "%v, but it is not there", s)
	}
	spare := func(voters []raft.Peer) int {
		return (len(voters)-1)/2 - len(slices.DeleteFunc(slices.Clone(voters), works))
	}
	f.counts["steps held against the truth"]++
	f.check(spare(next.Voters) >= spare(conf.Voters), doesNoHarm, "%v: %d voters to spare become %d",
		s, spare(conf.Voters), spare(next.Voters))
	for _, p := range s.Promote {
		f.check(works(p), doesNoHarm, "%v, but %s is down or cut off", s, p.ID)
	}
}

// checkRelieved checks that the autopilot demotes or removes a failed voter within policy.DeadAfter (invariant I82).
// Call it right after the failure, and only if a healthy learner can replace that voter.
func (f *fleet) checkRelieved(gone *machine) {
	f.pass(f.policy.DeadAfter)
	conf := f.awaitLeader(0).member.Status().Configuration
	f.check(!conf.IsVoter(gone.ID), takesShape, "m%d is gone, and still has its vote", gone.index)
}

// awaitShape ends the faults, and waits until the autopilot has made all machines healthy members, with the voters
// spread over the zones (invariant I82). It also checks that no acknowledged command was lost.
func (f *fleet) awaitShape() raft.Configuration {
	f.calm()
	f.quietAt = f.Now() + verdictDelay
	f.await(takesShape, "all machines are healthy members, and the votes are spread", f.inShape)
	conf := f.awaitWhole(0)
	kept := f.awaitLeader(0).state.commands
	f.check(len(kept) == len(f.acked), doesNoHarm, "the leader has %d of %d acknowledged commands",
		len(kept), len(f.acked))
	return conf
}

func (f *fleet) inShape() bool {
	l := f.leader(0)
	if l == nil {
		return false
	}
	look := l.look()
	conf, votes := &look.Configuration, map[string]int{}
	zone := func(p raft.Peer) string { return f.machine(p.ID).labels[policy.ZoneLabel] }
	for _, p := range conf.Voters {
		votes[zone(p)]++
	}
	better := func(learner raft.Peer) bool {
		return slices.ContainsFunc(conf.Voters, func(p raft.Peer) bool {
			return witnessPeer(p) == witnessPeer(learner) && votes[zone(learner)]+1 < votes[zone(p)]
		})
	}
	missing := func(m *machine) bool {
		return !slices.Contains(conf.Members(), m.Peer) || !look.Verdict.Healthy(m.ID)
	}
	return len(look.Verdict.Problems) == 0 && len(conf.Voters) == f.policy.Voters && !conf.Joint() &&
		len(conf.Members()) == len(f.present()) && !slices.ContainsFunc(f.present(), missing) &&
		!slices.ContainsFunc(conf.Learners, better)
}
