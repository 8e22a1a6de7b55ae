package bridge

// End is the last command of a cluster's group. A state machine of package typed answers it, all
// later commands and all queries with [ErrNoGroup].
const End = "\xc1end"

// Ending is a state machine that knows [End].
type Ending interface {
	// Ended reports whether it has applied that command.
	Ended() bool
}
