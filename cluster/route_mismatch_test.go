package cluster

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/callerr"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// withRecords returns a release that has a query for one record, and a query with the options for all records.
func withRecords[R any](record R, opts ...typed.Option) (*typed.App[tally], *typed.QueryOf[int, R], *typed.QueryOf[int, []R]) {
	app, one := withQuery(func(*tally, int) (R, error) { return record, nil })
	return app, one, typed.Query(app, "all", func(*tally, int) ([]R, error) { return []R{record}, nil }, opts...)
}

func TestCanaryWithANewFieldAndNoReplica(t *testing.T) {
	slow.Test(t)
	type newRecord struct{ Size, Owner int }
	oldApp, _, _ := withRecords(struct{ Size int }{7})
	newApp, strict, lenient := withRecords(newRecord{7, 1}, typed.AllowMissingFields())
	withRoutes(t, func(t *testing.T, r *routes) {
		for _, id := range r.holders(r.id) {
			r.upgrade(r.up[id], oldApp)
		}
		canary := r.upgrade(r.outsider, newApp)
		refusals := func() (found []node.HostFinding) {
			time.Sleep(time.Second) // a report is shared within one instant
			h, err := r.leader.Health(r.minute())
			require.NoError(t, err)
			for _, w := range h.Warnings {
				if w.Kind == "calls-refused" {
					found = append(found, w)
				}
			}
			return found
		}

		records, err := lenient.Do(r.minute(), canary.Group("acme"), 0)
		require.NoError(t, err)
		require.Equal(t, []newRecord{{Size: 7}}, records)
		require.Empty(t, refusals())

		_, err = strict.Do(r.minute(), canary.Group("acme"), 0)
		require.ErrorIs(t, err, raft.ErrVersion)
		require.ErrorAs(t, err, new(callerr.QueryMismatch))
		found := refusals()
		require.Len(t, found, 1)
		require.Equal(t, canary.hostOpts.ID, found[0].Member)
		require.Contains(t, found[0].Text, `of group "acme"`)

		time.Sleep(mismatchMemory)
		require.Empty(t, refusals())
	})
}
