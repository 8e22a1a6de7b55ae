package cluster

import (
	"errors"
	"fmt"
	"runtime/debug"

	"github.com/jraft-go/jraft/internal/callerr"
)

// maxPanicText is how many characters of a panic's value the log gets.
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
	*err = call.refuse(callerr.Final(&callerr.Panic{Cause: errors.New(value),
		Text: fmt.Sprintf("%q panicked on process %s, which logs the stack", call.name, c.hostOpts.ID)}))
}
