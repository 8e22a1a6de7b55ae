package client

import (
	"context"
	"crypto/rand"
	"net/http"

	"github.com/jraft-go/jraft/internal/net/retries"
)

// docs/internals/FORMAT.md describes these headers.
const (
	attemptHeader = "Raft-Attempt"
	runningHeader = "Raft-Running"
)

// inquiriesPerTimeout is more than two, because an inquiry may be lost, or a gateway may pass it to another member.
const inquiriesPerTimeout = 4

// waitWhileRunning marks the attempt r, and restarts its timeout whenever the member confirms that a route is still
// running it. That tells a slow import of a small file from a member that is frozen. Call stop when the attempt ends.
func (c *call) waitWhileRunning(r *http.Request, member *member, w *watchdog) (stop func()) {
	id := rand.Text()
	r.Header.Set(attemptHeader, id)
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		// An attempt that can't be repeated has no timeout.
		for retries.Sleep(ctx, w.timeout/inquiriesPerTimeout) {
			if !c.isRepeatable() {
				continue
			}
			answer := c.t.probe(ctx, member, http.Header{runningHeader: {id}})
			if answer != nil && answer.Header.Get(runningHeader) == id {
				w.noteProgress()
			}
		}
	}()
	return stop
}
