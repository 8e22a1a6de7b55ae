package bridge

// Inspected is a state machine that checks its own state for data that would not survive a snapshot and a restore.
type Inspected interface {
	// Losses returns a message for each state field that was last found to hold data that a snapshot would lose. Each
	// message says how to fix the field. Losses does not wait for running commands.
	Losses() []string
}
