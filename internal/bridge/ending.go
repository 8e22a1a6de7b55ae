package bridge

// End is the command that marks a cluster's group as deleted. From this entry on, a state machine of package typed
// fails every command and query with [ErrNoGroup].
const End = "\xc1end"

// Ending is a state machine that supports [End], the command that marks its group as deleted.
type Ending interface {
	// Ended reports whether the state machine has applied [End], the command that marks its group as deleted.
	Ended() bool
}

// Staged is a state machine that can mark a newly bootstrapped group as still waiting for a backup to be restored into
// it.
type Staged interface {
	// AwaitBackup marks the empty state of a newly bootstrapped group as waiting for a backup. The mark is saved in
	// snapshots, and only restoring a backup clears it.
	AwaitBackup()
	// AwaitsBackup reports whether the state is still waiting for a backup.
	AwaitsBackup() bool
}
