package bridge

import (
	"context"
	"log/slog"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Actor is a state machine of package typed, which has work of its own: alarms, deliveries and background work. The
// type parameter N is *node.Node. No method blocks.
type Actor[N any] interface {
	// Attach is called before the member starts.
	Attach(m Member[N])
	// Started is called once the member runs.
	Started()
	// Lead is called when the member begins to lead a term, and with 0 when it no longer does.
	Lead(term raft.Term)
	// Warnings returns warnings about work that is overdue.
	Warnings() []Warning
}

// Named is an [Actor] whose group has a name beside its id.
type Named interface {
	// SetGroupName is called before the member starts, with a function that returns the name.
	SetGroupName(name func() string)
}

// Warning is a node.Finding about a whole group.
type Warning struct{ Kind, Text string }

// Member is what an [Actor] needs of its member, beyond the methods of a node.
type Member[N any] interface {
	// Node returns the member.
	Node() N
	// Group returns the ID of the member's group.
	Group() raft.GroupID
	// Logger returns a logger that names the member and its group.
	Logger() *slog.Logger
	// ElectionTimeout returns the current election timeout.
	ElectionTimeout() time.Duration
	// Now returns the time that an entry would get now, as far as this member knows.
	Now() time.Time
	// Life returns a context that is canceled when the member stops.
	Life() context.Context
	// Go runs f in a goroutine that Stop waits for. It does nothing if the member has stopped.
	Go(f func())
	// Pace limits how many commands the Host's actors propose concurrently on their own initiative. It blocks until a
	// slot is free. Call done when the command has finished.
	Pace(ctx context.Context) (done func(), err error)
}
