package cluster

import (
	"fmt"
	"time"

	"github.com/jraft-go/jraft/internal/callerr"
)

// mismatchMemory is how long the health report names a process after it has found no replica for a query.
const mismatchMemory = time.Minute

// mismatch is a query that has failed, because no replica's program defines it as this process's program does.
type mismatch struct {
	query, group string
	at           time.Time
}

// noteMismatch records such a failure for the health report, and marks its error for package service.
func (r *route) noteMismatch(call *groupCall, cause error) error {
	r.c.router.lastMismatch.Store(&mismatch{call.name, r.name, time.Now()})
	return callerr.QueryMismatch{Err: cause}
}

// RefusedQuery implements [clusterhealth.Cluster].
func (c operated) RefusedQuery() string {
	last := c.router.lastMismatch.Load()
	if last == nil || time.Since(last.at) >= mismatchMemory {
		return ""
	}
	return fmt.Sprintf("query %q of group %q", last.query, last.group)
}
