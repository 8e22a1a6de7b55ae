package bridge

// End is the command that marks a Raft group as deleted. After applying it, a state machine of package typed fails
// every command and query with [ErrNoGroup].
const End = "\xc1end"

// Ending is a state machine that supports [End], the command that marks its group as deleted.
type Ending interface {
	// Ended reports whether the state machine has applied [End], the command that marks its group as deleted.
	Ended() bool
}

// Staged is a state machine that can record that its initial data is still to be restored from a backup.
type Staged interface {
	// AwaitBackup marks the empty state of a newly bootstrapped group as waiting for a backup. The mark is saved in
	// snapshots, and only restoring a backup clears it.
	AwaitBackup()
	// AwaitsBackup reports whether AwaitBackup was called and no backup has been restored since.
	AwaitsBackup() bool
}
