package remote

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/health"
)

// Examination is the result of a health check. Exactly one of its fields is set.
type Examination struct {
	// View has the answers of a group's members, or of Hosts.
	View *View
	// Cluster is the report of a cluster about itself.
	Cluster *adminjson.Cluster
}

// Examine checks the health of the servers at the client's addresses. After an error, the result has what is known.
func (c *Client) Examine(ctx context.Context) (Examination, error) {
	v, err := c.Look(ctx)
	if errors.Is(err, ErrHost) {
		if cluster := c.FindCluster(ctx); cluster != nil {
			report, err := cluster.survey(ctx)
			return Examination{Cluster: report}, err
		}
	}
	v, err = c.surveyFrom(ctx, v, err)
	return Examination{View: v}, err
}

// Check returns an error unless a member may be stopped: every group must be healthy, and tolerate the failure of that many
// voters.
func (e Examination) Check(spare uint) error {
	if e.Cluster != nil {
		return checkCluster(e.Cluster, spare)
	}
	return e.View.check(spare)
}

// Problems returns one line for each problem.
func (e Examination) Problems() (lines []string) {
	if e.Cluster == nil {
		return e.View.problems()
	}
	for _, f := range e.Cluster.Health.Problems {
		lines = append(lines, DescribeFinding(f))
	}
	return lines
}

// survey fetches the cluster's health report. If the only problem is that some members' health is still unknown, for
// example after an election, it polls for up to confirmTime.
func (c *ClusterClient) survey(ctx context.Context) (*adminjson.Cluster, error) {
	isFault := func(f adminjson.HostFinding) bool { return f.Kind != health.Unconfirmed }
	for end := time.Now().Add(confirmTime); ; {
		v, err := c.Verdict(ctx)
		if err != nil || v.Health.OK || slices.ContainsFunc(v.Health.Problems, isFault) ||
			time.Now().After(end) || !Sleep(ctx, ConfirmPause) {
			return &v, err
		}
	}
}

// checkCluster implements --check. It returns an error unless the cluster is healthy, and every group can tolerate the given
// number of voter failures.
func checkCluster(r *adminjson.Cluster, spare uint) error {
	switch {
	case !r.Health.OK:
		return Failed(fmt.Errorf("problems found: %d", len(r.Health.Problems)),
			"see the output; raftctl groups --problems lists the groups")
	case uint(max(r.Health.Spare, 0)) < spare:
		return Failed(fmt.Errorf("the weakest group %s", SpareText(r.Health.Spare)),
			"start more processes, or raise the cluster's Replicas")
	}
	return nil
}

// DescribeFinding returns a finding of a cluster in one line.
func DescribeFinding(f adminjson.HostFinding) string {
	if len(f.Examples) == 0 {
		return f.Finding.String()
	}
	return health.Some(f.Examples, f.Groups) + ": " + f.Finding.String()
}
