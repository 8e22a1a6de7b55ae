package bridge

// PrintedCommand is a command as an operator sees it.
type PrintedCommand struct {
	// Name is empty if the command can't be decoded.
	Name string
	// Kind is "command" for an application's ordinary command, "alarm" for its timer-triggered one, and "library" for a
	// built-in one.
	Kind string
	// Key is the hash of the idempotency key, or nil.
	Key []byte
	// Argument is JSON. It is nil if the command has no argument, or if Err is set.
	Argument []byte
	// Err says why this program can't decode the command.
	Err error
}

// Outcome is the result of applying an entry.
type Outcome string

// These constants describe to an operator what happened when a log entry was applied.
const (
	Applied Outcome = "applied"
	// Refused means that the application's code has run the command, and returned an error.
	Refused Outcome = "refused"
	// Repeated means that the command was recognized as a retry, by its idempotency key or its client session, and did
	// not run again.
	Repeated Outcome = "repeated"
	// Rejected means that this library has turned the command down without running the application's code.
	Rejected Outcome = "rejected"
	Panicked Outcome = "panicked"
	// Failed means that this program can't apply the entry.
	Failed Outcome = "failed"
)
