package message

import (
	"errors"
	"fmt"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Trial asks a leader's state machine to run commands as if they were the next entries of the log, and then to undo
// them. It never leaves the member.
type Trial struct {
	// After is the last entry of the leader's log. The commands that pass get the next indexes, in that entry's term.
	After raft.LogID
	// Time is the timestamp that their entries will have.
	Time time.Time
	// InFlight holds the uncommitted entries up to After. They are all commands, with or without a session. The state
	// machine has been given all earlier entries.
	InFlight []raft.Entry
	Commands []Command
	// MaxBytes is the size to which a trial may enlarge a command.
	MaxBytes int
	// Budget, if it is not zero, is the running time after which the state machine begins no further command.
	Budget time.Duration
	// Abandoned, if it is set, reports whether the verdicts are no longer needed. The trial is then skipped.
	Abandoned func() bool
	// Trying, if it is set, is called with each of the Commands before the state machine runs it, and with nil at the end.
	Trying func(cmd []byte)
}

// Verdict is the outcome of one command of a [Trial].
type Verdict struct {
	// Data is the data of the command's entry. The trial may have added its findings to the command.
	Data []byte
	// Err, if it is not nil, says why the command must not be appended.
	Err error
}

// Tried is the answer to a [Trial]. It may have verdicts on only the first commands. The others are then tried again.
type Tried struct {
	After    raft.LogID
	Verdicts []Verdict
	// Replayed is how many entries in flight have run before the commands.
	Replayed int
	// Took is how long the entries and commands have run. It excludes the wait for other work, such as queries.
	Took time.Duration
}

var (
	// ErrFailsTrial refuses a command that would have stopped the state machine.
	ErrFailsTrial = errors.New("the command would panic, or has returned an error of the leader's disk or operating system, " +
		"so it was refused, and the leader logs the cause")
	// ErrTrialStalled refuses the commands that wait for a trial that does not end. Any of them may be the cause.
	ErrTrialStalled = fmt.Errorf("%w: a command or a query blocks the leader's state machine", raft.ErrBusy)
	// ErrOverloaded refuses a command that has waited too long for the state machine.
	ErrOverloaded = fmt.Errorf("%w: the group is overloaded", raft.ErrBusy)
	// ErrNoTrial refuses a command that needs a trial, because the leader is not known to run trials.
	ErrNoTrial = errors.New("the leader does not try commands")
)
