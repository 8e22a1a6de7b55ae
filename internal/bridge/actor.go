package bridge

import (
	"context"
	"log/slog"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Actor is a state machine of package typed that also starts work by itself: it fires timers, sends events to
// consumers, and runs background functions. The type parameter N is *node.Node. No method blocks.
type Actor[N any] interface {
	// Attach gives the state machine access to the Raft member that will run it. It is called before that member
	// starts.
	Attach(m Member[N])
	// Started notifies the state machine that its Raft member has started, so that it can start its background work.
	Started()
	// Lead is called when the member begins to lead a term, and with 0 when it no longer does.
	Lead(term raft.Term)
	// Warnings returns warnings about work that is overdue.
	Warnings() []Warning
}

// Named is a state machine that can be told its group's name, for groups that have a name in addition to their ID.
type Named interface {
	// SetGroupName gives the state machine a function that returns its group's name. It is called before the member
	// starts.
	SetGroupName(name func() string)
}

// Warning describes a health problem of a group. It is reported as a node.Finding.
type Warning struct{ Kind, Text string }

// Member gives a state machine (an [Actor]) access to the Raft member that runs it, including internals that node.Node
// does not export.
type Member[N any] interface {
	// Node returns the *node.Node that runs the state machine.
	Node() N
	// Group returns the ID of the member's group.
	Group() raft.GroupID
	// Logger returns a logger that names the member and its group.
	Logger() *slog.Logger
	// ElectionTimeout returns the current election timeout.
	ElectionTimeout() time.Duration
	// Now returns this member's estimate of the timestamp that a new log entry would get.
	Now() time.Time
	// Life returns a context that is canceled when the member stops.
	Life() context.Context
	// Go runs f in a goroutine that Stop waits for. It does nothing if the member has stopped.
	Go(f func())
	// Pace blocks until the state machine may propose a background command, for example to fire a timer. A Host limits
	// how many of these are in flight across all groups. Call done when the command has finished.
	Pace(ctx context.Context) (done func(), err error)
}
