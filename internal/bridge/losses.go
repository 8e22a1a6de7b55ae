package bridge

// Inspected is a state machine that checks its own state for data that would not survive a snapshot and a restore.
type Inspected interface {
	// Losses describes each field of the state whose data would not survive a snapshot, and how to fix it. It returns
	// the result of the last check, without waiting for running commands.
	Losses() []string
}
