package cluster

import (
	"fmt"
	"runtime/debug"
	"time"

	"github.com/jraft-go/jraft/internal/bridge"
)

// panicLogInterval is the minimum time between logged stack traces of queries, because clients control how often a
// query panics.
const panicLogInterval = 10 * time.Second

// maxPanicText is how many characters of a panic's value the caller and the log get.
const maxPanicText = 1000

// recoverQuery turns a panic in a query into an error for the caller. It must be deferred.
//
// It does so for local callers too, because a caller can't know which process runs its query. An unrecovered panic in a
// watched query would crash this process with all its groups, and then the next process that runs the query.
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
	*err = call.refuse(bridge.Final(fmt.Errorf("%q panicked on process %s, which logs the stack: %s",
		call.name, c.hostOpts.ID, value)))
}
