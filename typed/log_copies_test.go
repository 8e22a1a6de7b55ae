package typed

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

type twoLogs struct{ Live, Saved Log[int] }

func keysIn(l *Log[int]) (keys string) {
	for e := range l.events.All {
		keys += e.Key
	}
	return keys
}

// Whether two copies share spare capacity differs between members, because of trials and restarts.
func TestCopiesOfALogAreIndependent(t *testing.T) {
	app := New[twoLogs]()
	for length := range 10 {
		var s twoLogs
		run := func(outcome error, f func(e raft.Entry)) {
			_, err := Call(app, &s, func(_ *twoLogs, e raft.Entry, _ struct{}) (struct{}, error) {
				f(e)
				return struct{}{}, outcome
			}, raft.Entry{}, struct{}{})
			require.ErrorIs(t, err, outcome)
		}
		for range length {
			run(nil, func(e raft.Entry) { s.Live.Append(e, ".", 0) })
		}
		shared := keysIn(&s.Live)
		run(nil, func(e raft.Entry) {
			s.Saved = s.Live
			s.Live.Append(e, "a", 0)
		})
		run(errors.New("refused"), func(e raft.Entry) {
			s.Saved.Append(e, "x", 0)
			s.Live.Append(e, "y", 0)
		})
		run(nil, func(e raft.Entry) {
			s.Saved.Append(e, "b", 0)
			s.Live.Append(e, "c", 0)
		})
		require.Equal(t, shared+"ac", keysIn(&s.Live))
		require.Equal(t, shared+"b", keysIn(&s.Saved))
	}
}
