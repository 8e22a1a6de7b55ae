package bridge

// Inspected is a state machine that looks for what its snapshots don't hold, or its fsm.Saver.
type Inspected interface {
	// Losses returns what it has last found. Each names a field, and says what to do. It does not wait
	// for commands.
	Losses() []string
}
