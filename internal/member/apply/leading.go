package apply

import (
	"github.com/jraft-go/jraft/raft"
)

// Lead tells the applier that this member is the leader in the given term. Term 0 means that it is not the leader, for
// the given cause.
//
// The applier calls the state machine's OnLeaderStart when it applies the term's first entry, because only then does
// the state include all writes of earlier leaders (§8). Each OnLeaderStart is followed by one OnLeaderStop. A brief
// period of leadership may cause neither call.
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
