package bridge

import "errors"

// End is the command that marks a Raft group as deleted. After applying it, a state machine of package typed fails
// every command and query with [ErrNoGroup].
const End = "\xc1end"

// ErrNoGroup is cluster.ErrNoGroup. Released tests in contrib use it by this name, so it can't move to package callerr.
var ErrNoGroup = errors.New("no such group")
