package bridge

// End is the command that marks a Raft group as deleted. After applying it, a state machine of package typed fails
// every command and query with [ErrNoGroup].
const End = "\xc1end"
