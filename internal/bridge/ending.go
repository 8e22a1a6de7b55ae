package bridge

// End is the last command of a cluster's group that is being deleted. A state machine of package typed answers End, all
// later commands and all queries with [ErrNoGroup].
const End = "\xc1end"

// Ending is a state machine that knows [End].
type Ending interface {
	// Ended reports whether the state machine has applied [End].
	Ended() bool
}

// Staged is a state machine whose group may be bootstrapped in order to restore a backup into it.
type Staged interface {
	// AwaitBackup flags the empty state of an initial member as waiting for a backup. Snapshots keep the flag, so only
	// restoring a backup clears it.
	AwaitBackup()
	// AwaitsBackup reports whether the state is still waiting for a backup.
	AwaitsBackup() bool
}
