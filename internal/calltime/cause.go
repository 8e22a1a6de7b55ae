package calltime

import (
	"cmp"
	"strings"
	"time"
)

// The causes of a slow call, as they are logged. docs/RUNBOOK.md says what to do about each.
const (
	causeLeader      = "the leader was unknown or has changed"
	causeOverload    = "the group is overloaded"
	causeUpgrade     = "not every member's program could apply it"
	causeDisk        = "this member's disk is slow"
	causeReplication = "the network or other members are slow"
	causeInstall     = "this member was installing a snapshot"
	causeReplica     = "the process that served it was slow"
	causeTrial       = "the leader's state machine is slow or behind"
	causeHeld        = "other work held the state"
	causeMachine     = "the state machine is slow or behind"
	causeMethod      = "its own method is slow"
)

// explanation says why a call took as long as it did.
type explanation struct {
	cause string
	// heldBy names what has occupied the state or the disk during most of the call's longest phase, if anything has.
	heldBy  string
	heldFor time.Duration
}

// Hint returns advice about a user of the state, such as "query list", or "" if there is none.
func Hint(user string) string {
	if strings.HasPrefix(user, string(ByQuery)+" ") {
		return "with the option typed.Isolated, a query holds up no command"
	}
	return ""
}

// hint returns advice about the user that has held up a call. If a query was slow by itself and has occupied the state, the
// advice is about that query, because the commands that it has held up may be logged on other members.
func (e explanation) hint(c *Call, state []Use) string {
	for _, u := range state {
		if c.IsQuery && e.cause == causeMethod && u.Kind == ByQuery && u.Name == c.Name {
			return Hint(u.user())
		}
	}
	return Hint(e.heldBy)
}

// explain finds the cause of the longest phase of a call.
func explain(c *Call, m *Member, state, disk []Use) explanation {
	phase, span := c.longestPhase()
	var e explanation
	if phase == Trial || phase >= Apply {
		e = holder(c, state, span, causeHeld)
	}
	if (phase == Trial || phase == Commit) && e.cause == "" {
		e = holder(c, disk, span, causeDisk)
	}
	switch {
	case phase == Method:
		return explanation{cause: causeMethod}
	case e.cause != "":
		return e
	case phase == Busy:
		e.cause = causeOverload
	case phase == Upgrade:
		e.cause = causeUpgrade
	case phase == Replica:
		e.cause = causeReplica
	case phase != Leader && m.Installing > span.Begun+span.Length()/2:
		e.cause = causeInstall
	case phase == Leader || (phase <= Confirm && m.LeaderChanged > c.Begun):
		e.cause = causeLeader
	case phase == Trial:
		e.cause = causeTrial
	case phase == Commit || phase == Confirm:
		e.cause = causeReplication
	default:
		e.cause = causeMachine
	}
	return e
}

// longestPhase returns the phase that has cost the call the most time.
func (c *Call) longestPhase() (longest Phase, span Span) {
	var most time.Duration
	for p, s := range c.Phases() {
		cost := s.Length()
		if p == Method && c.Tried {
			// The method has run once more, in an earlier phase.
			cost *= 2
		}
		if cost > most {
			longest, span, most = p, s, cost
		}
	}
	return longest, span
}

// holder returns an explanation with the given cause if the uses cover at least half of a period, and otherwise the
// zero value. It names the user with the largest share, unless that is the call's own trial.
func holder(c *Call, uses []Use, period Span, cause string) explanation {
	var total time.Duration
	shares, e := map[string]time.Duration{}, explanation{cause: cause}
	for _, u := range uses {
		user, share := u.user(), u.overlap(period)
		if c.owns(&u) {
			user = ""
		}
		total += share
		shares[user] += share
		if shares[user] > e.heldFor {
			e.heldBy, e.heldFor = user, shares[user]
		}
	}
	if total == 0 || total < period.Length()/2 {
		return explanation{}
	}
	if e.heldBy == "" {
		return explanation{cause: causeMethod}
	}
	// Queries run concurrently, so their shares may add up to more than the period.
	e.heldFor = min(e.heldFor, period.Length())
	return e
}

// owns reports whether u is the call's own command, or its trial.
func (c *Call) owns(u *Use) bool {
	return !c.IsQuery && c.Index != 0 && u.Index == c.Index && u.Name == c.Name
}

// findMethod completes a command whose caller has not learned when its method ran. That happens if the caller gave up
// meanwhile, or if the result was looked up after a later batch.
func (c *Call) findMethod(state []Use) {
	for _, u := range state {
		if u.Kind == ByCommand && c.owns(&u) {
			c.Enter(Method, cmp.Or(c.entered[Method], u.Begun))
			if u.Ended < c.Ended {
				c.Enter(Reply, cmp.Or(c.entered[Reply], u.Ended))
			}
		}
	}
}
