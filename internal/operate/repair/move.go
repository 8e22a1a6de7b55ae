package repair

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/jraft-go/jraft/internal/operate/balance"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/placement"
	"github.com/jraft-go/jraft/raft"
)

// carryOut returns the first failure of a step.
func (r *round) carryOut(ctx context.Context, p balance.Plan) (failure error) {
	mover := placement.Cluster{Client: &http.Client{Transport: r}, Parallel: parallelMoves,
		Patience: max(30*time.Second, patienceTimeouts*r.ElectionTimeout)}
	if p.Repairs {
		mover.Parallel = parallelRepairs
	}
	for _, host := range r.hosts {
		mover.Addrs = append(mover.Addrs, "http://"+host)
	}
	var plan placement.Plan
	for _, s := range p.Steps {
		plan.Steps = append(plan.Steps, placement.Step(s))
	}
	for _, l := range p.Loads {
		plan.Loads = append(plan.Loads, placement.Load(l))
	}
	r.Logger.Info("cluster: mending begins", "steps", len(p.Steps), "first", plan.Steps[0].String())
	r.board.setPending(len(p.Steps))
	defer r.followMoves(ctx)()
	reported := false
	err := mover.Run(ctx, plan, func(at placement.Progress) {
		reported = true
		if at.Err != nil && (ctx.Err() != nil || r.refuses(at.Step.Group)) {
			r.board.callOff(at.Step.Group)
			return
		}
		switch r.board.note(at); {
		case at.Err != nil && failure == nil:
			failure = fmt.Errorf("%v: %w", at.Step, at.Err)
		case at.Err == nil && at.Phase == "":
			r.moved.note(at.Step)
		}
	})
	if !reported {
		failure = err // of the survey with which a run begins
	}
	return failure
}

// refuses reports whether a step is called off: its group was deleted, or it would begin although
// the round is closing. A step reports a phase before it changes the group.
func (r *round) refuses(g raft.GroupID) bool {
	return g != "" &&
		(r.record(g).Phase != directory.Ready || r.closing.Load() && !r.board.underWay(g))
}

// RoundTrip implements http.RoundTripper for the mover. By refusing new steps it ends a run early,
// without interrupting a move as the end of its context would.
func (r *round) RoundTrip(request *http.Request) (*http.Response, error) {
	if r.refuses(raft.GroupID(request.URL.Query().Get("group"))) {
		return &http.Response{StatusCode: http.StatusGone, Request: request,
			Body: io.NopCloser(strings.NewReader(`{"error": "the plan is out of date"}`))}, nil
	}
	return r.wire.RoundTrip(request)
}
