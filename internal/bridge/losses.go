package bridge

// Inspected is a state machine that checks its state for data that a snapshot or its fsm.Saver would lose.
type Inspected interface {
	// Losses returns the findings of the last check. Each names a field, and says what to do. Losses does not wait for
	// commands.
	Losses() []string
}
