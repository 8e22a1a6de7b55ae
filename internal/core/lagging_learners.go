package core

import (
	"slices"

	"github.com/jraft-go/jraft/internal/core/pause"
	"github.com/jraft-go/jraft/replicator"
)

// This file lets a saturated leader hold commands back now and then, so that a learner can catch up. Package pause decides when.
// The file changes no rule of safety: the commands wait outside the log, as they do for [Core.drains].

func (c *Core) machineReading() pause.Reading {
	machine, _ := c.o.Speed.Work()
	return pause.Reading{
		At: c.now, Busy: machine.Applying - machine.Blocked, FixedShare: float64(machine.FixedShare), Applied: c.log.Applied(),
	}
}

// noteLearnerProgress is called when a peer has reported its applied index.
func (c *Core) noteLearnerProgress(p *follower) {
	conf := c.configuration()
	if c.o.Speed.Work == nil || c.o.Speed.NoPauses || conf.IsVoter(p.ID) || p.State == replicator.Snapshot {
		p.catchUp.learner = pause.Learner{}
		return
	}
	p.catchUp.learner.Report(p.Applied, c.machineReading(), c.o.ElectionTimeout)
}

// advancePauses begins or ends a pause. A leadership transfer ends it, because the successor is to get the waiting commands.
func (c *Core) advancePauses() {
	l := c.leading
	if l == nil {
		return
	}
	needsPauses := func(p *follower) bool {
		return p.catchUp.learner.NeedsPauses(c.now, c.o.ElectionTimeout) && c.now-p.LastReply < c.times.catchUp
	}
	if c.transferring() || !slices.ContainsFunc(l.peers, needsPauses) {
		l.pauses = pause.Cycle{}
		return
	}
	hasBacklog := c.log.Applied() < c.log.Last().Index || len(l.trials.queue) > 0
	l.pauses.Advance(c.machineReading(), hasBacklog, c.o.ElectionTimeout)
}
