// Package policy makes the autopilot's decisions: [Policy.Plan] is a pure function from the leader's view of its group
// to the next membership change. Package autopilot and the simulator carry it out.
package policy

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/raft"
)

// Policy is documented at autopilot.Options.
type Policy struct {
	Voters      int
	StableAfter time.Duration
	// UnfitAfter is how long a voter must be unhealthy before it may be demoted.
	UnfitAfter time.Duration
	DeadAfter  time.Duration // if 0, no member is ever considered dead
}

// Group is the leader's view of its group, for planning a membership change. Use it only while the leader can commit
// such a change, and no change is in progress.
type Group struct {
	Leader  raft.PeerID
	Members []Member
	// Applicants lists the authorized machines that ask to join, oldest first. None of them is in the configuration
	// with its current address.
	Applicants []raft.Peer
	// LacksRoom is true if full disks keep the group from committing commands.
	LacksRoom bool
	// HasVacancy is true if this leader has removed a dead voter, and the number of voters has been even since.
	HasVacancy bool
}

// Member is one member of a [Group].
type Member struct {
	raft.Peer
	// FoundAt is the member's new address, if it answers at an address other than its configured one.
	FoundAt    string
	Voter      bool
	Zone       string
	Rank       int
	Ineligible bool          // the member must not be promoted
	Leaving    bool          // the member has asked to be removed
	HealthyFor time.Duration // 0 while the member is unhealthy
	// FollowingFor is how long the member has received entries, and has had no problem other than being behind.
	FollowingFor time.Duration
	// AilingFor is how long the member has been unhealthy, or 0. While the group lacks room, only silence counts.
	AilingFor time.Duration
	// SilentFor is how long the member has been unresponsive, or 0.
	SilentFor time.Duration
}

// Step is one membership change. In an empty Step, the field Why explains what the autopilot is waiting for.
type Step struct {
	Add, Move, Promote, Demote, Remove []raft.Peer
	// AddVoter lists new peers to add directly as voters. The change waits until they have caught up, which may take a
	// long time.
	AddVoter []raft.Peer
	Why      string
}

// Peers returns the peers that the step affects.
func (s *Step) Peers() []raft.Peer {
	return slices.Concat(s.Add, s.AddVoter, s.Move, s.Promote, s.Demote, s.Remove)
}

// String describes the membership change and its reason.
func (s Step) String() string {
	verbs, text := [...]string{"add learner", "add voter", "move", "promote", "demote", "remove"}, ""
	for i, list := range [...][]raft.Peer{s.Add, s.AddVoter, s.Move, s.Promote, s.Demote, s.Remove} {
		for _, p := range list {
			text += fmt.Sprintf(", %s %s", verbs[i], p.ID)
		}
	}
	if text == "" {
		return s.Why
	}
	return text[2:] + ": " + s.Why
}

// fewestVoters is the voter count below which dead voters are not removed. Removing a dead voter from three gains
// nothing: two voters tolerate no failure either, and the dead voter may still return.
const fewestVoters = 3

type planner struct {
	Policy
	*Group
	voters     []Member
	candidates []Member // learners that may be promoted now
}

// Plan returns the most urgent membership change that does not reduce the group's fault tolerance. The planner's rules
// only suggest changes, and rely on Plan to check that condition.
func (p Policy) Plan(g *Group) Step {
	pl := planner{Policy: p, Group: g}
	pl.voters = filter(g.Members, func(m Member) bool { return m.Voter })
	pl.candidates = filter(g.Members, func(m Member) bool {
		return !m.Voter && !m.Ineligible && !m.Leaving && pl.stable(m)
	})
	for _, rule := range []func() []Step{
		pl.replace, pl.replaceUnfit, pl.grow, pl.prune, pl.updateAddresses, pl.admit, pl.demoteUnfit, pl.growUnderLoad,
		pl.shrink, pl.swap, pl.replaceUnderLoad,
	} {
		safe := filter(rule(), func(s Step) bool {
			return spare(pl.after(s)) >= spare(pl.voters) && pl.possible(s) && pl.keepsAnsweringVoters(s)
		})
		if len(safe) > 0 {
			return slices.MinFunc(safe, pl.compare)
		}
	}
	return Step{Why: pl.waiting()}
}

func (p *planner) stable(m Member) bool { return m.HealthyFor > 0 && m.HealthyFor >= p.StableAfter }
func (p *planner) dead(m Member) bool   { return p.DeadAfter > 0 && m.SilentFor >= p.DeadAfter }
func (p *planner) gone(m Member) bool   { return m.Leaving || p.dead(m) }

// unfit reports whether a member has been unhealthy for so long that it should lose its vote. The leader is exempt,
// because an unhealthy leader steps down by itself first.
func (p *planner) unfit(m Member) bool {
	return m.AilingFor > 0 && m.AilingFor >= p.UnfitAfter && m.ID != p.Leader
}

// allVotersStable reports whether every voter has been healthy for at least StableAfter. Changes that are not urgent
// wait for this.
func (p *planner) allVotersStable() bool { return len(filter(p.voters, p.stable)) == len(p.voters) }

// replace plans to remove a dead or leaving voter and promote a learner, in one change.
func (p *planner) replace() (steps []Step) {
	for _, out := range filter(p.voters, p.gone) {
		for _, in := range p.replacementsFor(out) {
			steps = append(steps, Step{Promote: peers(in), Remove: peers(out), Why: describeGone(out)})
		}
	}
	return steps
}

// replaceUnderLoad is like replace, but gives the vote of a dead voter to a learner that is only behind. While commands take all
// of a group's time, a new learner never becomes stable. A vote needs only the log, and the change itself waits for that.
func (p *planner) replaceUnderLoad() (steps []Step) {
	relaxed := p.underLoad()
	for _, out := range filter(p.voters, p.dead) {
		for _, in := range relaxed.replacementsFor(out) {
			steps = append(steps, Step{Promote: peers(in), Remove: peers(out), Why: describeGone(out)})
		}
	}
	return steps
}

// growUnderLoad is like replaceUnderLoad, for a dead voter that was removed first, as when a new machine has its address.
// The number of voters is even, so one more voter does not enlarge the quorum.
func (p *planner) growUnderLoad() []Step {
	if !p.HasVacancy {
		return nil
	}
	return p.underLoad().grow()
}

// underLoad returns a planner whose candidates include the learners that are only behind.
func (p *planner) underLoad() *planner {
	relaxed := *p
	relaxed.candidates = filter(p.Members, func(m Member) bool {
		return !m.Voter && !m.Ineligible && !m.Leaving && m.FollowingFor > 0 && m.FollowingFor >= p.StableAfter
	})
	return &relaxed
}

// replaceUnfit plans to demote a long-unhealthy voter and promote a learner. A demoted member keeps its data, so there
// is no need to wait until it counts as dead.
func (p *planner) replaceUnfit() (steps []Step) {
	for _, out := range filter(p.voters, p.unfit) {
		for _, in := range p.replacementsFor(out) {
			steps = append(steps, Step{Promote: peers(in), Demote: peers(out), Why: describeUnfit(out)})
		}
	}
	return steps
}

// demoteUnfit demotes voters that have been unhealthy for UnfitAfter, if that makes the quorum smaller. It is the
// fallback when no learner can replace them.
func (p *planner) demoteUnfit() []Step {
	unfit, need := filter(p.voters, p.unfit), 1+len(p.voters)%2
	if len(unfit) < need || len(p.voters)-need < fewestVoters {
		return nil
	}
	s := Step{Why: describeUnfit(unfit[0]) + ", and fewer voters need a smaller quorum"}
	for _, out := range unfit[:need] {
		s.Demote = append(s.Demote, out.Peer)
	}
	return []Step{s}
}

// grow promotes learners up to the next odd number of voters. An even number would enlarge the quorum without
// tolerating more failures.
func (p *planner) grow() []Step {
	need := 1 + len(p.voters)%2
	if len(p.voters)+need > p.Voters || len(p.candidates) < need {
		return nil
	}
	best := Step{Why: p.describeVoterCount()}
	for range need {
		var steps []Step
		for _, in := range p.candidates {
			s := Step{Promote: slices.Concat(best.Promote, peers(in)), Why: best.Why}
			if !slices.Contains(best.Promote, in.Peer) && len(filter(p.after(s), isWitness)) <= 1 {
				steps = append(steps, s)
			}
		}
		if len(steps) == 0 {
			return nil
		}
		best = slices.MinFunc(steps, p.compare)
	}
	return []Step{best}
}

// updateAddresses plans to store the members' new addresses. It uses a single step, because members may have swapped
// addresses. It never gives two members the same address.
func (p *planner) updateAddresses() []Step {
	movers := filter(p.Members, func(m Member) bool {
		return m.FoundAt != "" && m.FoundAt != m.Addr && m.SilentFor == 0
	})
	free := func(m Member) bool {
		return !slices.ContainsFunc(p.Members, func(other Member) bool {
			if slices.Contains(movers, other) {
				return other.ID != m.ID && other.FoundAt == m.FoundAt
			}
			return other.Addr == m.FoundAt
		})
	}
	for len(filter(movers, free)) < len(movers) {
		movers = filter(movers, free)
	}
	if len(movers) == 0 {
		return nil
	}
	var s Step
	for _, m := range movers {
		s.Move = append(s.Move, raft.Peer{ID: m.ID, Addr: m.FoundAt})
		s.Why += fmt.Sprintf(", %s answers at %s", m.ID, m.FoundAt)
	}
	s.Why = s.Why[2:]
	return []Step{s}
}

// admit plans to add the machines that ask to join. It skips a machine whose ID is taken, or whose address belongs to a
// member that does not count as dead yet.
func (p *planner) admit() (steps []Step) {
	for _, a := range p.Applicants {
		namesake := filter(p.Members, func(m Member) bool { return m.ID == a.ID })
		tenant := filter(p.Members, func(m Member) bool { return m.Addr == a.Addr })
		switch {
		case len(tenant) > 0:
			if t := tenant[0]; t.ID != a.ID && p.dead(t) {
				steps = append(steps, p.evict(t, a)...)
			} else if len(namesake) == 0 {
				steps = append(steps, p.evictBehindMovers(a)...)
			}
		case len(namesake) == 0:
			steps = append(steps, Step{Add: []raft.Peer{a}, Why: "it asks to join from " + a.Addr})
		}
	}
	return steps
}

// prune plans to remove dead and leaving members without replacing them.
func (p *planner) prune() (steps []Step) {
	for _, m := range filter(p.Members, p.gone) {
		if !m.Voter || len(p.voters) > fewestVoters {
			steps = append(steps, Step{Remove: peers(m), Why: describeGone(m)})
		}
	}
	return steps
}

// shrink demotes a voter if there are too many, or an even number.
func (p *planner) shrink() (steps []Step) {
	n, why := len(p.voters), p.describeVoterCount()
	if n%2 == 0 && n > fewestVoters {
		why = fmt.Sprintf("%d voters tolerate as many failures as %d", n-1, n)
	} else if n <= p.Voters {
		return nil
	}
	if !p.allVotersStable() {
		return nil
	}
	for _, out := range p.voters {
		steps = append(steps, Step{Demote: peers(out), Why: why})
	}
	return steps
}

// swap plans to demote a voter and promote a learner, if that improves the voters' spread over zones, their Priority or
// their Rank. Only strict improvements count, so swapping ends.
func (p *planner) swap() (steps []Step) {
	if !p.allVotersStable() {
		return nil
	}
	now := costOf(p.voters)
	for _, out := range p.voters {
		for _, in := range p.replacementsFor(out) {
			s := Step{Promote: peers(in), Demote: peers(out)}
			switch next := costOf(p.after(s)); {
			case next.compare(now) >= 0:
				continue
			case next.crowding < now.crowding:
				s.Why = fmt.Sprintf("zone %q has fewer votes than zone %q", in.Zone, out.Zone)
			default:
				s.Why = fmt.Sprintf("%s comes before %s by priority or rank", in.ID, out.ID)
			}
			steps = append(steps, s)
		}
	}
	return steps
}

// waiting returns why the group is not in its desired state, or "" if it is. The text contains no elapsed time, so it
// changes only when the reason does.
func (p *planner) waiting() string {
	for _, m := range p.voters {
		successors := filter(p.Applicants, func(a raft.Peer) bool {
			return a.Addr == m.Addr && !slices.ContainsFunc(p.Members, func(m Member) bool { return m.ID == a.ID })
		})
		unstable := filter(p.Members, func(in Member) bool {
			return !in.Voter && !in.Ineligible && !in.Leaving && in.SilentFor == 0 && !p.stable(in) && !isWitness(in)
		})
		switch {
		case p.unfit(m) && m.SilentFor > 0 && !p.dead(m) && len(successors) > 0:
			return fmt.Sprintf("%s can't join while the silent voter %s has its address, and does not count as dead: "+
				"give %[1]s another address, or remove %[2]s yourself", successors[0].ID, m.ID)
		case p.gone(m) && !isWitness(m) && len(filter(p.candidates, isWitness)) > 0:
			return fmt.Sprintf("voter %s needs a full member to replace it, not a witness: start one, or "+
				"accept one fewer copy of the state, and remove %s yourself", m.ID, m.ID)
		case p.dead(m) && len(unstable) > 0:
			return fmt.Sprintf("voter %s is dead, and the learner %s is not stable yet: see the health report", m.ID, unstable[0].ID)
		case p.dead(m):
			return fmt.Sprintf("voter %s is dead, and no learner can replace it: start a member", m.ID)
		case m.Leaving:
			return fmt.Sprintf("voter %s is leaving, and waits for a stable learner to replace it", m.ID)
		case p.unfit(m) && isWitness(m):
			return fmt.Sprintf("the witness %s is %s, and no other witness can take its vote: "+
				"repair it, or start another one", m.ID, condition(m))
		case p.unfit(m):
			return fmt.Sprintf("voter %s is %s, and no stable learner can take its vote: repair it, or "+
				"start another member", m.ID, condition(m))
		case m.SilentFor > 0:
			return fmt.Sprintf("voter %s is silent, and may lose its vote after %v", m.ID, p.UnfitAfter)
		}
	}
	if p.LacksRoom {
		return waitsForCommits
	}
	for _, mover := range p.Members {
		for _, m := range p.Members {
			if m.Addr == mover.FoundAt && m.ID != mover.ID {
				return fmt.Sprintf("%s answers at %s, which can't be stored while it is the address of %s",
					mover.ID, m.Addr, m.ID)
			}
		}
	}
	for _, a := range p.Applicants {
		for _, m := range p.Members {
			if (m.ID == a.ID) != (m.Addr == a.Addr) {
				return fmt.Sprintf("%s at %s can't join while %s at %s is a member", a.ID, a.Addr, m.ID,
					m.Addr)
			}
		}
	}
	if why := p.witnessWaits(); why != "" {
		return why
	}
	switch n := len(p.voters); {
	case n < p.Voters:
		return fmt.Sprintf("%s; the next promotion needs %d stable learners", p.describeVoterCount(), 1+n%2)
	case n > p.Voters && p.allVotersStable():
		return p.describeVoterCount() + ", but fewer would tolerate fewer failures: demote them yourself"
	}
	for _, m := range p.Members {
		if m.SilentFor > 0 && p.DeadAfter > 0 {
			return fmt.Sprintf("learner %s is silent, and is removed after %v", m.ID, p.DeadAfter)
		}
	}
	return ""
}

func (p *planner) describeVoterCount() string {
	return fmt.Sprintf("the group has %d voters and should have %d", len(p.voters), p.Voters)
}

func describeSilence(m Member) string {
	return fmt.Sprintf("%s has been silent for %v", m.ID, m.SilentFor)
}

func describeGone(m Member) string {
	if m.Leaving {
		return fmt.Sprintf("%s is leaving", m.ID)
	}
	return describeSilence(m)
}

func describeUnfit(m Member) string {
	return fmt.Sprintf("%s has been %s for %v", m.ID, condition(m), cmp.Or(m.SilentFor, m.AilingFor))
}

func condition(m Member) string {
	if m.SilentFor > 0 {
		return "silent"
	}
	return "unhealthy"
}

// after returns the voters that the group would have after the change s.
func (p *planner) after(s Step) []Member {
	next := filter(p.voters, func(m Member) bool {
		return !slices.Contains(s.Demote, m.Peer) && !slices.Contains(s.Remove, m.Peer)
	})
	// Count each added voter as healthy, because the change makes it a voter only after it has caught up.
	for _, a := range s.AddVoter {
		next = append(next, Member{Peer: a, HealthyFor: p.StableAfter + 1})
	}
	promoted := func(m Member) bool { return slices.Contains(s.Promote, m.Peer) }
	return append(next, filter(p.Members, promoted)...)
}

// compare orders two membership changes, best first, by the [cost] of the resulting voters. On a tie, it avoids
// demoting the leader.
func (p *planner) compare(a, b Step) int {
	leads := func(m raft.Peer) bool { return m.ID == p.Leader }
	return cmp.Or(costOf(p.after(a)).compare(costOf(p.after(b))),
		len(filter(a.Demote, leads))-len(filter(b.Demote, leads)))
}

// spare returns how many more of these voters can fail before the group becomes unavailable. It is negative if too few
// are healthy already.
func spare(voters []Member) int {
	var h health.Headcount
	for _, m := range voters {
		h.Add(m.Priority, m.HealthyFor > 0)
	}
	return h.Spare()
}

// keepsAnsweringVoters reports whether a group that lacks room keeps as many spare voters after the change, counting all voters that answer.
// Voters on full disks are unhealthy, but such a group needs them for its elections, its reads and its membership changes.
func (p *planner) keepsAnsweringVoters(s Step) bool {
	answering := func(voters []Member) int {
		var h health.Headcount
		for _, m := range voters {
			h.Add(m.Priority, m.SilentFor == 0)
		}
		return h.Spare()
	}
	return !p.LacksRoom || answering(p.after(s)) >= answering(p.voters)
}

// cost is the score by which the planner compares possible sets of voters.
type cost struct {
	// crowding counts the pairs of voters that share a zone.
	crowding int
	// These are the sums of the voters' Priority (higher is better) and Rank (lower is better).
	priority, rank int64
}

func costOf(voters []Member) (c cost) {
	for i, m := range voters {
		c.crowding += len(filter(voters[:i], func(other Member) bool { return other.Zone == m.Zone }))
		c.priority += int64(m.Priority)
		c.rank += int64(m.Rank)
	}
	return c
}

func (c cost) compare(d cost) int {
	return cmp.Or(c.crowding-d.crowding, cmp.Compare(d.priority, c.priority),
		cmp.Compare(c.rank, d.rank))
}

func peers(m Member) []raft.Peer { return []raft.Peer{m.Peer} }

func filter[T any](all []T, keep func(T) bool) (kept []T) {
	for _, x := range all {
		if keep(x) {
			kept = append(kept, x)
		}
	}
	return kept
}
