package bridge

import (
	"context"

	"github.com/jraft-go/jraft/internal/calltime"
)

// Queries times the queries of package typed on one member. The type parameter R is node.ReadOption.
type Queries[R any] interface {
	// Begin waits until the state may be read. Unless it fails, End must follow.
	Begin(ctx context.Context, name string, opts []R) (calltime.Call, error)
	// End logs the query if it was slow, and traces it.
	End(ctx context.Context, c calltime.Call, err error)
}

// QueryHandle is embedded in node.Node, so that other packages of this module can call [RunQuery] on it.
type QueryHandle[R any] struct{ member Queries[R] }

// NewQueryHandle wraps q for embedding in a node.Node.
func NewQueryHandle[R any](q Queries[R]) QueryHandle[R] { return QueryHandle[R]{q} }

func (h QueryHandle[R]) queries() Queries[R] { return h.member }

// RunQuery is node.Query for a named query, whose phases are timed. run returns the encoded reply, and when the query's
// method ran.
func RunQuery[R any](
	ctx context.Context, node interface{ queries() Queries[R] }, name string, opts []R,
	run func() ([]byte, calltime.Span, error),
) (reply []byte, err error) {
	q := node.queries()
	call, err := q.Begin(ctx, name, opts)
	if err != nil {
		return nil, err
	}
	defer func() { q.End(ctx, call, err) }()
	reply, method, err := run()
	call.Ran(method)
	return reply, err
}
