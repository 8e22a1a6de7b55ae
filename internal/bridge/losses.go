package bridge

// Inspected is a state machine that checks its state for data that a snapshot or its fsm.Saver would lose.
type Inspected interface {
	// Losses returns a message for each state field that was last found to hold data that a snapshot would lose. Each
	// message says how to fix the field. Losses does not wait for running commands.
	Losses() []string
}
