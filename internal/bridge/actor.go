package bridge

import (
	"context"
	"log/slog"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Actor is a state machine of package typed, which has work of its own: alarms, deliveries and
// background work. N is *node.Node, here and below. No method waits for anything.
type Actor[N any] interface {
	// Attach is called before the member starts.
	Attach(m Member[N])
	// Started is called once the member runs.
	Started()
	// Lead is called when the member begins to lead a term, and with 0 when it no longer does.
	Lead(term raft.Term)
	// Warnings returns the work that is behind.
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
	// Group returns the id of its group.
	Group() raft.GroupID
	// Logger returns a logger that names both.
	Logger() *slog.Logger
	// ElectionTimeout returns the present one.
	ElectionTimeout() time.Duration
	// Now returns the time that an entry would get now, as far as this member knows.
	Now() time.Time
	// Life returns a context that ends with the member.
	Life() context.Context
	// Go calls f in a goroutine for which Stop waits, unless the member has ended.
	Go(f func())
	// Pace waits until the process has room for another command that nobody has asked for. Call done
	// when that has ended.
	Pace(ctx context.Context) (done func(), err error)
}
