package apply

import (
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// replay is used while a restarted member reads the entries that its durable state machine already has.
type replay struct {
	// end is the index that the state machine had at the start, or 0.
	end raft.Index
	// members is the newest known configuration up to end. reported is true once the state machine has got it.
	members  raft.Configuration
	reported bool
	// results is the session table with which the member last stopped, or nil.
	results *sessions
}

// Foresee passes a configuration from the stored log to the applier, which then reports no configuration that this one
// had replaced before the restart. Call it after [Applier.Begin], and before anything is restored or applied.
func (a *Applier) Foresee(c raft.Configuration) {
	if p := &a.replay; c.Index <= p.end && c.Index > p.members.Index {
		p.members, p.reported = c, false
	}
}

// reportConfiguration calls OnConfiguration. In place of the configurations that it had before a restart, a durable
// state machine gets only the last one.
func (a *Applier) reportConfiguration(c raft.Configuration) {
	if p := &a.replay; a.at <= p.end {
		a.Foresee(c)
		if p.reported {
			return
		}
		if p.members.Index > c.Index {
			c = p.members
		}
		p.reported = true
	}
	a.watcher.OnConfiguration(c.Clone())
}

// ResultsAfter returns the encoded session table if it has the result of an entry after the given index, and otherwise
// nil. ok is false if the table is incomplete, because the replay has not ended or the state machine has failed.
func (a *Applier) ResultsAfter(covered raft.Index) (table []byte, ok bool) {
	if a.fault != nil || a.applied.Index < a.replay.end {
		return nil, false
	}
	a.sessions.expireKeyResults(a.time)
	if a.sessions.keys.newest > covered {
		return a.sessions.encode(), true
	}
	for e := a.sessions.order.Front(); e != nil; e = e.Next() {
		for _, answer := range e.Value.(*session).answers {
			if answer.at.Index > covered && len(answer.result.encoding()) > 0 {
				return a.sessions.encode(), true
			}
		}
	}
	return nil, true
}

// RecallResults takes a table that [Applier.ResultsAfter] has returned before a restart. That table only supplies the
// results of commands that are not applied again. Which commands were applied still follows from the log alone.
func (a *Applier) RecallResults(table []byte) (err error) {
	a.replay.results, err = decodeSessions(table, a.sessions.limits)
	return err
}

// result returns the result that the command had before the restart, or zero if that is unknown.
func (p *replay) result(c *message.Session, at raft.LogID) result {
	if p.results != nil && c.Op == message.SessionKeyed {
		if first := p.results.keys.recall(c); first.at == at {
			return first.result
		}
		c = c.InSession()
	}
	if p.results == nil || p.results.byID[c.ID] == nil {
		return result{}
	}
	s := p.results.byID[c.ID].Value.(*session)
	if i, found := s.find(c.Number); found && s.answers[i].at == at {
		return s.answers[i].result
	}
	return result{}
}
