package bridge

// End is the last command of a cluster's group. A state machine of package typed answers it, all
// later commands and all queries with [ErrNoGroup].
const End = "\xc1end"

// Ending is a state machine that knows [End].
type Ending interface {
	// Ended reports whether it has applied that command.
	Ended() bool
}

// Staged is a state machine whose group may be founded for a backup.
type Staged interface {
	// AwaitBackup marks the empty state of a founder. Its snapshots keep the mark, so only the restore
	// of a backup removes it.
	AwaitBackup()
	// AwaitsBackup reports whether the state has that mark.
	AwaitsBackup() bool
}
