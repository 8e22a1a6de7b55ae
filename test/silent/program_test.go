package silent

import (
	"errors"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// state has a Log without a feed, which only a built-in command trims.
type state struct {
	Sum    int
	Due    time.Time
	Events typed.Log[int]
}

// token is an argument that differs in each attempt of a request.
type token struct {
	Secret int `codec:",random"`
}

var errOverdrawn = errors.New("overdrawn")

// program is one release of the application.
type program struct {
	*typed.App[state]
	// add returns the new sum. If that is negative, it fails after it has changed the state.
	add   *typed.CommandOf[int, int]
	issue *typed.CommandOf[token, int]
	// addLater makes an alarm add 1.
	addLater *typed.CommandOf[time.Duration, struct{}]
	// emit appends events, and sets a limit that only a few of them fit.
	emit *typed.CommandOf[int, struct{}]
	sum  *typed.QueryOf[struct{}, int]
	// eventBytes returns the stored size of the events.
	eventBytes *typed.QueryOf[struct{}, int]
}

func newProgram(opts ...typed.Option) *program {
	app := typed.New[state](opts...)
	typed.Alarm(app, "ring", func(s *state) time.Time { return s.Due }, func(s *state, _ raft.Entry) {
		s.Sum, s.Due = s.Sum+1, time.Time{}
	})
	return &program{
		App: app,
		add: typed.Command(app, "add", func(s *state, _ raft.Entry, n int) (int, error) {
			s.Sum += n
			if s.Sum < 0 {
				return 0, errOverdrawn
			}
			return s.Sum, nil
		}),
		issue: typed.Command(app, "issue", func(_ *state, _ raft.Entry, t token) (int, error) { return t.Secret, nil }),
		addLater: typed.Command(app, "addLater", func(s *state, e raft.Entry, d time.Duration) (struct{}, error) {
			s.Due = e.Time.Add(d)
			return struct{}{}, nil
		}),
		emit: typed.Command(app, "emit", func(s *state, e raft.Entry, n int) (struct{}, error) {
			s.Events.SetLimit(500)
			for i := range n {
				s.Events.Append(e, "", i)
			}
			return struct{}{}, nil
		}),
		sum: typed.Query(app, "sum", func(s *state, _ struct{}) (int, error) { return s.Sum, nil }),
		eventBytes: typed.Query(app, "eventBytes", func(s *state, _ struct{}) (int, error) {
			b, err := s.Events.MarshalBinary()
			return len(b), err
		}),
	}
}

var (
	atomicProgram = newProgram()
	plainProgram  = newProgram(typed.NoRollback())
)
