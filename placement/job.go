package placement

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/operate/balance"
	"github.com/jraft-go/jraft/raft"
)

const (
	// defaultPatience is how long a step may go without progress by default. It allows for several elections.
	defaultPatience = 30 * time.Second
	firstPause      = 10 * time.Millisecond
	maxPause        = time.Second
)

// job executes the steps of a plan that concern one group. Before each action, it fetches the group's current state
// from the leader. It therefore copes with lost replies, and with other clients that work on the same group.
type job struct {
	*survey
	targets  *targets
	patience time.Duration
	group    raft.GroupID
	steps    []Step // the remaining steps, starting with the current one
	phase    func(string)
	contacts []raft.PeerID // the processes that may know the leader, the likeliest leader first
	// bytes is the largest size that any replica has reported for the group's state.
	bytes int64

	// The remaining fields describe the progress of the current step, steps[0].
	added   bool // the step has asked the leader to add a learner
	removed bool // the step has removed a learner
	// copying is true if the new replica was still catching up when it was last polled.
	copying bool
	// hangs is true if, at the last poll, a repair had waited long enough for the new replica to apply its data, and another
	// process could have taken the replica.
	hangs bool
	// reached is how far the new replica had caught up when it was last polled.
	reached    balance.CatchUp
	progressed time.Time
	retries    retryWatch
	// retrySince is when the new replica began to repeat work that has failed. It is zero while the replica does not.
	retrySince time.Time
	// leavesRetry is true if, at the last poll, the new replica was retrying, and another process could have taken it.
	leavesRetry bool
	// tried lists the destinations that the step has given up.
	tried []raft.PeerID
	// cutOff is true if, at the last poll, the new replica was running but unreachable from the leader.
	cutOff bool
}

// attempt executes one step of the plan. If the step fails after adding a learner to the group, attempt removes that
// learner again.
func (j *job) attempt(ctx context.Context, s Step) error {
	j.added, j.removed, j.cutOff, j.reached = false, false, false, balance.CatchUp{}
	j.retries, j.retrySince, j.leavesRetry = retryWatch{}, time.Time{}, false
	err := j.pursue(ctx, s)
	if j.hangs && blamesTarget(err) {
		j.repair.Stalls.GiveUp(j.group, s.To)
	} else if err != nil && j.copying && j.repair != nil {
		// Keep the new replica, which is slow but still catching up. Strip the error's type, because a targetError
		// would make the caller start over on another process.
		return errors.New(err.Error())
	}
	if err != nil && (j.added || blamesTarget(err)) && ctx.Err() == nil {
		// Remove the learner. If that fails as well, the next plan finds the learner and cleans up.
		_ = j.pursue(ctx, Step{Kind: balance.StepCancel, Group: s.Group, To: s.To})
	}
	return err
}

// pursue executes the actions of a step until the step is done. It retries temporary errors with a backoff.
func (j *job) pursue(ctx context.Context, s Step) error {
	j.progressed = time.Now()
	for pause := firstPause; ; {
		if j.repair != nil {
			if err := j.repair.Proceed(j.group); err != nil {
				return err
			}
		}
		j.copying, j.hangs = false, false
		done, err := j.advance(ctx, s)
		switch {
		case err == nil && done:
			return nil
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case err == nil:
			j.progressed, pause = time.Now(), firstPause
			continue
		case !isTemporary(err):
			return err
		case time.Since(j.progressed) > j.patience:
			return fmt.Errorf("no progress for %v: %w", j.patience, err)
		}
		j.phase("waiting: " + err.Error())
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
		pause = min(2*pause, maxPause)
	}
}

func isTemporary(err error) bool {
	return errors.As(err, new(temporary)) || errors.Is(err, balance.ErrUnsettled)
}

// inspect asks one process for the group's state. It succeeds only if that process is the leader, a majority has just
// confirmed its leadership, and no membership change is in progress.
func (j *job) inspect(ctx context.Context) (*balance.Group, error) {
	if len(j.contacts) == 0 {
		return nil, balance.ErrNoGroup
	}
	g, asked := &balance.Group{}, j.contacts[0]
	j.contacts = append(j.contacts[1:], asked)
	if err := j.post(ctx, asked, "placement/inspect", url.Values{}, g); err != nil {
		return nil, err
	}
	j.learn(g)
	g.Bytes = j.bytes
	switch {
	case g.Leader == "":
		return nil, temporary{raft.ErrNoLeader}
	case g.Leader != asked:
		return nil, temporary{fmt.Errorf("the leader %s has not answered yet", g.Leader)}
	case g.Changing:
		return nil, temporary{fmt.Errorf("%w%s", raft.ErrChangeInProgress, g.DescribeWaitForRoom())}
	}
	return g, nil
}

func (j *job) meet(id raft.PeerID) {
	if j.urls[id] != nil && !slices.Contains(j.contacts, id) {
		j.contacts = append(j.contacts, id)
	}
}

func (j *job) learn(g *balance.Group) {
	j.bytes = max(j.bytes, g.Bytes)
	for _, m := range g.Members {
		j.meet(m.ID)
	}
	if i := slices.Index(j.contacts, g.Leader); i > 0 {
		j.contacts = slices.Insert(slices.Delete(j.contacts, i, i+1), 0, g.Leader)
	}
}

func (j *job) post(ctx context.Context, to raft.PeerID, path string, q url.Values, out any) error {
	if j.urls[to] == nil {
		return fmt.Errorf("%s is not among the processes that answer", to)
	}
	q.Set("group", string(j.group))
	// Make the server time out before this client does, because the server's error is more specific.
	q.Set("timeout", (requestTime - time.Second).String())
	u := j.urls[to].JoinPath(path)
	u.RawQuery = q.Encode()
	if err := j.send(ctx, http.MethodPost, u, nil, out); err != nil {
		return fmt.Errorf("%s: %w", to, err)
	}
	return nil
}
