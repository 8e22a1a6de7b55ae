package apply

import (
	"github.com/jraft-go/jraft/raft"
)

// Lead reports the term in which this member is the leader. A term of 0 means that it does not lead, and cause says
// why. The state machine's OnLeaderStart is called when the first entry of that term is applied, because only then does
// the state contain everything that earlier leaders acknowledged (§8). Each OnLeaderStart is followed by one
// OnLeaderStop. Intermediate changes may be skipped.
func (a *Applier) Lead(term raft.Term, cause error) error {
	a.leads = term
	if a.started != 0 && a.started != term {
		a.stopLeading(cause)
	}
	return a.fault
}

func (a *Applier) startLeading() {
	a.started = a.leads
	if a.leader != nil {
		a.leader.OnLeaderStart(a.leads)
	}
}

func (a *Applier) stopLeading(cause error) {
	a.started = 0
	if a.leader == nil {
		return
	}
	if cause == nil {
		cause = raft.ErrLeadershipLost
	}
	finished := false
	defer func() {
		if r := recover(); !finished && a.fault == nil {
			a.fault = Recovered("OnLeaderStop of the state machine", r)
		}
	}()
	a.leader.OnLeaderStop(cause)
	finished = true
}
