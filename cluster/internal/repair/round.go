package repair

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/operate/balance"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/raft"
)

// round is one iteration of repair: it surveys the processes, makes a plan, and executes the plan.
type round struct {
	*Loop
	decision Decision
	// now is when the round started, relative to the start of Loop.Run. It is the number of polls times the poll
	// interval, not a clock reading.
	now     time.Duration
	outages Outages
	stalls  *stalls
	pulses  map[raft.PeerID]Pulse
	// states lists the processes that accept no replicas, either temporarily or permanently.
	states map[raft.PeerID]notice.State

	// client sends requests to the processes that were answering when the round started.
	client
	// closing ends the round early. Running repairs may finish, but no new one starts.
	closing atomic.Bool
	ended   chan bool // receives the result of run
	moved   moved

	// unconfirmed is true if some leader, such as a newly elected one, does not know yet whether all its members are
	// up. It forces another repair round, because routine polling would not reveal the answer.
	unconfirmed bool
}

func (m *Loop) newRound(d Decision, listed roster) *round {
	r := &round{Loop: m, decision: d, ended: make(chan bool, 1),
		states: map[raft.PeerID]notice.State{}}
	var heard []directory.Process
	for _, p := range listed.processes {
		if p.State != notice.Active {
			r.states[p.ID] = p.State
		}
		if slices.Contains(d.Heard, p.ID) {
			heard = append(heard, p)
		}
	}
	r.client = m.connect(heard)
	return r
}

// run plans and executes one round of repairs. It returns true if there was nothing to do and nothing to wait for.
func (r *round) run(ctx context.Context) (settled bool) {
	r.board.beginRound()
	plan, err := r.plan(ctx)
	if err == nil && len(plan.Steps) > 0 {
		err = r.execute(ctx, plan)
	}
	if ctx.Err() == nil {
		r.publishResult(plan, err)
	}
	return err == nil && len(plan.Steps)+len(plan.Skipped)+len(r.outages) == 0 && !r.unconfirmed && !r.closing.Load()
}

// plan asks the processes for their replicas, updates the cluster's metadata from the answers, and returns the repair
// plan.
func (r *round) plan(ctx context.Context) (balance.Plan, error) {
	// List the groups before asking the processes for their replicas. Otherwise a group created in between would seem
	// to have none.
	groups := r.readyGroups()
	processes, err := r.survey(ctx, nil)
	if err != nil {
		// Don't plan with incomplete reports: the planner would treat a live process without a report as down.
		return balance.Plan{}, err
	}
	for id, p := range processes {
		if pulse := r.pulses[id]; pulse != (Pulse{}) {
			p.Version = &pulse.Version
		}
	}
	processes.Heed(processes.Notices())
	if err := r.reassign(ctx, processes.Settled()); err != nil {
		return balance.Plan{}, err
	}
	overdue := r.outages.See(r.now, r.DeadAfter, processes.Unusable())
	if r.decision.Partitioned {
		clear(r.outages)
	}
	if !r.decision.Repair {
		return balance.Plan{}, nil
	}
	goal := balance.Goal{Voters: map[raft.GroupID]int{}, States: r.states,
		Dead: slices.Concat(r.decision.Dead, r.outsiders()), Unusable: overdue, Full: r.decision.Full, GivenUp: r.stalls.givenUp(),
		Crashing: r.decision.Crashing, NoLeaders: r.decision.NoLeaders, Slow: r.slowProcesses(), Even: r.decision.Even}
	for id := range groups {
		goal.Voters[id] = r.Voters
	}
	plan := processes.Repair(goal)
	seen := map[raft.GroupID]bool{}
	for _, p := range processes {
		for _, g := range p.Groups {
			seen[g.ID] = true
			r.unconfirmed = r.unconfirmed || len(g.Unconfirmed) > 0
		}
	}
	plan.Skipped = append(plan.Skipped, unseen(groups, seen)...)
	r.stalls.keepPlanned(plan)
	return plan, r.forget(ctx, processes, seen)
}

// outsiders returns the group members that are not registered as processes of the cluster. They are not polled, so they
// count as dead as soon as their leader can't reach them.
func (r *round) outsiders() (ids []raft.PeerID) {
	r.Read(func(s *directory.State) {
		for g := range s.In(directory.Ready) {
			for _, id := range g.Replicas {
				if _, known := s.Process(id); !known && !slices.Contains(ids, id) {
					ids = append(ids, id)
				}
			}
		}
	})
	return ids
}

// unseen returns the groups that have no replica on any process that answered.
func unseen(groups records, seen map[raft.GroupID]bool) (skips []balance.Skip) {
	for id := range groups {
		if !seen[id] {
			skips = append(skips, balance.Skip{Group: id, Reason: balance.ErrNoGroup.Error()})
		}
	}
	slices.SortFunc(skips, func(a, b balance.Skip) int { return cmp.Compare(a.Group, b.Group) })
	return skips
}

// forget unregisters dead processes that have no replicas left. seen holds the groups that live processes have
// reported. The replicas of other groups are looked up in the cluster's metadata.
func (r *round) forget(
	ctx context.Context, processes balance.Cluster, seen map[raft.GroupID]bool,
) error {
	for _, id := range r.decision.Gone {
		needed := len(processes.Remaining(id)) > 0
		r.Read(func(s *directory.State) { needed = needed || s.Needs(id, seen) })
		if needed || r.closing.Load() {
			continue
		}
		if err := r.Propose(ctx, directory.Command{Forget: id}); err != nil {
			return fmt.Errorf("forget %s: %w", id, err)
		}
		r.Logger.Info("cluster: a dead process has no replicas left, and is forgotten",
			"process", string(id))
	}
	return nil
}
