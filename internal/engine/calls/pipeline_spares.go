package calls

import (
	"sync"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/prefetch"
)

// spares has the commands that a busy pipeline reuses. A full window does not fit into the processor's cache, and a sync.Pool
// would not show which command to prefetch. Session.mu guards it, and the zero value is ready.
type spares struct {
	// stack is from spareStacks. It is nil while the pipeline is idle, so that an idle session retains no command.
	stack *[]*submitted
}

var spareStacks = sync.Pool{New: func() any { return new([]*submitted) }}

// take returns a command that has only the capacity of its waiter's buffer.
func (s *spares) take() *submitted {
	if s.stack == nil {
		s.stack = spareStacks.Get().(*[]*submitted)
	}
	stack := *s.stack
	last := len(stack) - 1
	if last < 0 {
		return new(submitted)
	}
	if last >= 2 {
		prefetch.Near(stack[last-2])
		prefetch.NearBytes(stack[last-1].waiter.command)
	}
	c := stack[last]
	stack[last], *s.stack = nil, stack[:last]
	return c
}

// put keeps a command whose callback has returned, if its only attempt has succeeded.
func (s *spares) put(c *submitted) {
	if s.stack == nil || c.isShared || c.Cause != nil || len(c.command) > core.MaxCopiedBytes {
		return
	}
	c.Piped, c.session, c.ctx, c.command, c.done, c.result = member.Piped{}, nil, nil, nil, nil, Result{}
	*s.stack = append(*s.stack, c)
}

// release leaves the commands to any session, or to the garbage collector.
func (s *spares) release() {
	if s.stack != nil {
		spareStacks.Put(s.stack)
		s.stack = nil
	}
}
