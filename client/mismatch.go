package client

import (
	"net/http"
	"time"

	"github.com/jraft-go/jraft/internal/net/retries"
)

// While a cluster is being upgraded, a process may define a query differently from all replicas of a group. That process
// is healthy, and waiting does not help. But a process that runs the replicas' program can serve the read at once.

// mismatchHeader marks the response of such a process. docs/internals/FORMAT.md describes it.
const mismatchHeader = "Raft-Mismatch"

// maxBalancedAttempts is how often such a read is sent to a sole URL, which may be that of a load balancer.
const maxBalancedAttempts = 10

// isMismatch is false for a write, whose route may have had effects before its query.
func (c *call) isMismatch(o *outcome) bool {
	return !c.write && o.response != nil && o.response.StatusCode == http.StatusNotImplemented &&
		o.response.Header.Get(mismatchHeader) != "" && !o.isOwnRefusal()
}

// afterMismatch returns the member that gets the read next, or nil if no other process is left to ask.
func (c *call) afterMismatch(refuser *member) *member {
	members := c.t.members
	if len(members.list()) == 1 {
		if c.attempts >= maxBalancedAttempts {
			return nil
		}
		c.reconnects = true
		return refuser
	}
	// The refuser stays eligible after a failure of another member, so a member that is down does not hide the refusal.
	now := time.Now()
	c.notBefore[refuser] = now.Add(retries.ShortestBackoff)
	tried := map[*member]time.Time{}
	for member := range c.notBefore {
		tried[member] = now.Add(never)
	}
	next := members.choose(members.after(refuser), tried, now)
	if _, again := tried[next]; again {
		return nil
	}
	return next
}
