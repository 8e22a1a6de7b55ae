package storage

import (
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/register"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/raft"
)

// newApplier creates the member's applier with an empty state machine. A state machine that persists its own state
// (s.database) is reused instead.
func (s *Snapshots) newApplier() {
	env := s.env
	if env.Witness {
		s.Machine, s.Applier = register.NewMachine(env.Swarm.Keys), apply.NewWitness(0)
		return
	}
	var machine interface {
		fsm.StateMachine
		InBatches(begin func(*fsm.Batch) error) fsm.StateMachine
	}
	if s.database != nil {
		s.Machine, machine = s.database.Machine, s.database
	} else {
		s.Machine = register.NewMachine(env.Swarm.Keys)
		s.Machine.User, machine = env.UserMachine(), s.Machine
	}
	if env.History.Trials != nil {
		s.Machine.TryCommands(env.Firing, env.History.PassedTrial)
	}
	limits := apply.SessionLimits{Sessions: checkers.MaxSessions, Answers: checkers.MaxAnswers}
	if env.Swarm.Batchers>>env.Index&1 == 1 {
		s.Applier = apply.NewWithLimits(machine.InBatches(s.beginBatch), 0, limits)
	} else {
		s.Applier = apply.NewWithLimits(machine, 0, limits)
	}
	s.Applier.Version = env.Swarm.Limits.Version
	s.Machine.Results = env.Swarm.Results
	s.Machine.Saw = func(e *raft.Entry) {
		env.History.SawTime(env.Member, e)
		env.History.RunsAsTried(env.Member, e, s.Machine.Hash)
	}
	s.Machine.Leads = func(t raft.Term) { env.History.ToldLeads(env.Member, t, s.Applier.Applied()) }
	s.Applier.Stage = func() (apply.Staged, error) { return s.Files.Stage() }
}

// beginBatch runs before the state machine applies a batch, and updates the statistics. It sometimes returns an
// injected error, to simulate a failed database transaction.
func (s *Snapshots) beginBatch(b *fsm.Batch) error {
	env, n := s.env, &s.env.Report.Batches
	if env.Fire(swarm.WriteError, s.draw.Chance(env.Swarm.Rate[swarm.WriteError])) {
		n.Failed++
		return errInjected
	}
	sessions := 0
	for i := range b.Entries {
		if checkers.Key(&b.Entries[i]) == checkers.SessionKey {
			sessions++
		}
	}
	n.Applied++
	if sessions > 0 && len(b.Entries) > 1 {
		n.WithSessions++
	}
	return nil
}
