package placement

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/jraft-go/jraft/internal/operate/balance"
	"github.com/jraft-go/jraft/raft"
)

// Progress is the status of one step that [Cluster.Run] executes.
type Progress struct {
	Step Step
	// Phase is a human-readable description of what the step is doing now. It is empty when the step has ended.
	Phase string
	Err   error // why the step has failed
	// Ended counts the steps that have succeeded or failed, out of Total.
	Ended, Total int
}

// maxFailures is how many steps may fail in a row before Run gives up. The cause then probably affects all groups, so
// further steps would only time out.
const maxFailures = 16

// Run executes a plan. It checks each step against the current state of its group, so an outdated plan does no harm.
//
// If a step fails, Run continues with the other groups. Its error says how many steps are done and how many remain, and
// names the first failures. Run returns nil only if every step has succeeded and plan.Skipped is empty.
//
// The progress callback may be nil, and is never called concurrently. If Run picks another destination for a replica
// (see [Step].AnyTo), the callback gets the updated step.
func (c Cluster) Run(ctx context.Context, plan Plan, progress func(Progress)) error {
	if c.Parallel < 0 {
		return fmt.Errorf("placement: Cluster.Parallel is %d, need 0 or more", c.Parallel)
	}
	if c.Patience < 0 {
		return fmt.Errorf("placement: Cluster.Patience is %v, need 0 or more", c.Patience)
	}
	s, err := c.survey(ctx)
	if err != nil {
		return err
	}
	t := &tally{total: len(plan.Steps), progress: progress}
	var ofGroups, last []Step
	notDeleted := map[raft.GroupID]bool{} // the groups whose deletion has failed
	for _, step := range plan.Steps {
		switch state, sets := stateSteps[step.Kind]; {
		case sets:
			t.note(Progress{Step: step, Err: s.setState(ctx, cmp.Or(step.From, step.To), state)})
		case step.Kind == balance.StepDeleteGroup:
			err := s.deleteGroup(ctx, step.Group, step.Life)
			notDeleted[step.Group] = err != nil
			t.note(Progress{Step: step, Err: err})
		case step.Kind == balance.StepConfirm:
			last = append(last, step)
		case !notDeleted[step.Group]:
			ofGroups = append(ofGroups, step)
		}
	}
	// Tell every process which groups are deleted, and which processes must get no replicas. Ignore failures, because
	// the next Run repeats this.
	s.publish(ctx)
	jobs, targets := s.jobs(ofGroups), newTargets(plan.Loads)
	forEach(len(jobs), cmp.Or(c.Parallel, 4), func(i int) {
		j := jobs[i]
		j.targets, j.patience = targets, cmp.Or(c.Patience, defaultPatience)
		j.phase = func(phase string) { t.note(Progress{Step: j.steps[0], Phase: phase}) }
		for ; len(j.steps) > 0 && ctx.Err() == nil && !t.hopeless(j.steps[0]); j.steps = j.steps[1:] {
			err := j.run(ctx)
			t.note(Progress{Step: j.steps[0], Err: err})
			if err != nil {
				return
			}
		}
	})
	if t.succeeded+len(last) == t.total {
		for _, step := range last {
			t.note(Progress{Step: step, Err: c.confirm(ctx, step.From)})
		}
	}
	return t.result(ctx, plan.Skipped)
}

// jobs splits a plan's steps into one job per Raft group.
func (s *survey) jobs(steps []Step) (jobs []*job) {
	byGroup := map[raft.GroupID]*job{}
	for _, step := range steps {
		j := byGroup[step.Group]
		if j == nil {
			j = &job{survey: s, group: step.Group}
			byGroup[step.Group], jobs = j, append(jobs, j)
		}
		j.steps = append(j.steps, step)
	}
	for id, p := range s.processes {
		for i := range p.Groups {
			view := &p.Groups[i]
			if j := byGroup[view.ID]; j != nil && !s.notices.Deleted(view.ID, view.Life) {
				j.meet(id)
				j.learn(view)
			}
		}
	}
	return jobs
}

// tally counts the steps that have succeeded and failed during one call of [Cluster.Run].
type tally struct {
	mu                      sync.Mutex
	progress                func(Progress)
	total, ended, succeeded int
	failures                []error // the first maxFailures errors
	// streak is the number of consecutive failures, except those of deletions.
	streak int
	// deletionStreak counts those deletions, and makes Run give up only on further deletions. A replica whose state machine
	// hangs can't be deleted, so every plan has that step again, and no run would otherwise get to the other groups.
	deletionStreak int
}

func isDeletion(s Step) bool { return s.Kind == balance.StepDelete || s.Kind == balance.StepPurge }

func (t *tally) note(p Progress) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case p.Err != nil:
		// Count consecutive failures, so that Run can give up. Don't count a process's immediate refusal of a replica:
		// it wastes no time, and other processes may still accept replicas.
		t.ended++
		if isDeletion(p.Step) {
			t.deletionStreak++
		} else if !blamesTarget(p.Err) || isTemporary(p.Err) {
			t.streak++
		}
		if len(t.failures) < maxFailures {
			t.failures = append(t.failures, fmt.Errorf("%v: %w", p.Step, p.Err))
		}
	case p.Phase == "":
		t.ended, t.succeeded = t.ended+1, t.succeeded+1
		t.streak, t.deletionStreak = 0, 0
	}
	p.Ended, p.Total = t.ended, t.total
	if t.progress != nil {
		t.progress(p)
	}
}

// result returns an error that describes the unfinished work, or nil if the plan was completed.
func (t *tally) result(ctx context.Context, skipped []Skip) error {
	done := fmt.Sprintf("placement: %d of %d steps are done", t.succeeded, t.total)
	var errs []error
	if t.succeeded < t.total {
		errs = append(errs, fmt.Errorf("%s (failed: %d, not begun: %d); a new plan continues from "+
			"there: %w", done, t.ended-t.succeeded, t.total-t.ended,
			cmp.Or(context.Cause(ctx), errors.Join(t.failures...))))
	}
	if len(skipped) > 0 {
		done += ", but"
		if len(errs) > 0 || t.total == 0 {
			done = "placement:"
		}
		errs = append(errs, fmt.Errorf("%s the plan has skipped %d of the groups, such as %s: %s", done,
			len(skipped), skipped[0].Group, skipped[0].Reason))
	}
	return errors.Join(errs...)
}

// hopeless reports whether too many steps have failed for Run to begin the next one.
func (t *tally) hopeless(next Step) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.streak >= maxFailures || (isDeletion(next) && t.deletionStreak >= maxFailures)
}
