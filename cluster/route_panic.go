package cluster

import (
	"fmt"
	"runtime/debug"
	"time"

	"github.com/jraft-go/jraft/internal/callerr"
)

// panicLogInterval rate-limits the logging of panics in queries, so that a client can't flood the log.
const panicLogInterval = 10 * time.Second

// maxPanicText is how many characters of a panic's value the caller and the log get.
const maxPanicText = 1000

// recoverQuery turns a panic in a query into an error for the caller. It must be deferred. Without it, a query that is
// retried automatically, as in a watch, would crash one process after another.
//
// Local callers get an error too, because a caller can't know which process runs its query.
func (c *Cluster) recoverQuery(call *groupCall, err *error) {
	p := recover()
	if p == nil {
		return
	}
	value := fmt.Sprintf("%.*s", maxPanicText, fmt.Sprint(p))
	c.router.panicLog.Do(func() {
		c.log.Error("a query has panicked, and its caller gets an error; correct the program",
			"group", call.group, "query", call.name, "panic", value, "stack", string(debug.Stack()))
	})
	*err = call.refuse(callerr.Final(fmt.Errorf("%q panicked on process %s, which logs the stack: %s",
		call.name, c.hostOpts.ID, value)))
}
