package policy

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// Reversal predicts whether the autopilot would undo an operator's promotions and demotions, if no member's health changes.
// It returns the step that would give the last of those members its former role, or false if any of them keeps its new role.
//
// before is the present configuration, and after is the group as the operator's change would leave it.
func (p Policy) Reversal(before *raft.Configuration, after Group) (Step, bool) {
	p.StableAfter = 0 // every healthy member becomes stable in time
	differs := func(m Member) bool {
		_, wasMember := before.Peer(m.ID)
		return wasMember && m.Voter != before.IsVoter(m.ID)
	}
	changed := filter(after.Members, differs)
	if len(changed) == 0 {
		return Step{}, false
	}
	stillDiffers := func(m Member) bool {
		return differs(m) && slices.ContainsFunc(changed, func(c Member) bool { return c.ID == m.ID })
	}
	// The planner needs at most one step for each member to fix the number of voters, and one to swap it.
	for range 2 * len(after.Members) {
		step := p.Plan(&after)
		if len(step.Promote)+len(step.Demote) == 0 || len(step.Remove) > 0 {
			break
		}
		after.Members = withRoles(after.Members, step)
		if !slices.ContainsFunc(after.Members, stillDiffers) {
			return step, true
		}
	}
	return Step{}, false
}

// withRoles returns the members after the promotions and demotions of a step. As in a configuration, a member goes to the
// end of the voters or the learners. The order decides between equally good steps.
func withRoles(members []Member, s Step) []Member {
	moves := func(m Member) bool { return slices.Contains(s.Promote, m.Peer) || slices.Contains(s.Demote, m.Peer) }
	next := filter(members, func(m Member) bool { return !moves(m) })
	for _, m := range filter(members, moves) {
		m.Voter = !m.Voter
		next = append(next, m)
	}
	return next
}
