package placement

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/jraft-go/jraft/raft"
)

// Progress reports on one step of a run.
type Progress struct {
	Step Step
	// Phase says for people what the step is doing now. It is empty when the step has ended.
	Phase string
	Err   error // why the step has failed
	// Ended counts the steps that have succeeded or failed, out of Total.
	Ended, Total int
}

// maxFailures is how many steps in a row may fail before no more groups are begun. Then the cause
// is hardly one group's, and each further step would wait for its timeout.
const maxFailures = 16

// Run carries a plan out. It checks each step against the present state of its group, so an old
// plan does no harm. If a step fails, the other groups go on; the error names the first failures.
// It is also an error if the plan has skipped groups: nil means that the goal was reached.
//
// Calls of progress, which may be nil, are never concurrent.
func (c Cluster) Run(ctx context.Context, plan Plan, progress func(Progress)) error {
	if c.Parallel < 0 {
		return fmt.Errorf("placement: Cluster.Parallel is %d, need 0 or more", c.Parallel)
	}
	s, err := c.survey(ctx)
	if err != nil {
		return err
	}
	t := &tally{total: len(plan.Steps), progress: progress}
	jobs := s.jobs(plan.Steps)
	forEach(len(jobs), cmp.Or(c.Parallel, 4), func(i int) {
		j := jobs[i]
		for _, step := range j.steps {
			if ctx.Err() != nil || t.hopeless() {
				return
			}
			j.phase = func(phase string) { t.note(Progress{Step: step, Phase: phase}) }
			err := j.run(ctx, step)
			if t.note(Progress{Step: step, Err: err}); err != nil {
				return
			}
		}
	})
	if t.succeeded < t.total {
		return fmt.Errorf("placement: %d of %d steps are done; a new plan continues from there: %w",
			t.succeeded, t.total, cmp.Or(context.Cause(ctx), errors.Join(t.failures...)))
	}
	if skipped := plan.Skipped; len(skipped) > 0 {
		return fmt.Errorf("placement: the plan has skipped %d of the groups, such as %s: %s",
			len(skipped), skipped[0].Group, skipped[0].Reason)
	}
	return nil
}

// jobs divides steps by group.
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
			if j := byGroup[p.Groups[i].ID]; j != nil {
				j.meet(id)
				j.learn(&p.Groups[i])
			}
		}
	}
	return jobs
}

// tally counts the results of a run.
type tally struct {
	mu                      sync.Mutex
	progress                func(Progress)
	total, ended, succeeded int
	failures                []error // the first ones
	streak                  int     // of failures
}

func (t *tally) note(p Progress) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case p.Err != nil:
		t.ended, t.streak = t.ended+1, t.streak+1
		if len(t.failures) < maxFailures {
			t.failures = append(t.failures, fmt.Errorf("%v: %w", p.Step, p.Err))
		}
	case p.Phase == "":
		t.ended, t.succeeded, t.streak = t.ended+1, t.succeeded+1, 0
	}
	if p.Ended, p.Total = t.ended, t.total; t.progress != nil {
		t.progress(p)
	}
}

func (t *tally) hopeless() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.streak >= maxFailures
}
