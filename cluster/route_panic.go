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

// recoverQuery turns a panic of a query into the error of its call. It must be deferred.
//
// A caller can't know whether the replica is in its own process, so it gets an error in both cases. Otherwise a watch
// in a goroutine of the program would crash the process with all its groups, and then the next process.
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
