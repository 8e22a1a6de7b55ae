package apply

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// unanswered returns the first commands of a pipeline whose client has no answer yet.
func unanswered(session, count int, command string) (all []message.Session) {
	for i := range count {
		c := call(session, uint64(i+1), command)
		c.Answered, c.InOrder = 0, i > 0
		all = append(all, c)
	}
	return all
}

func TestPipelineRemembersItsWholeWindow(t *testing.T) {
	for _, machine := range []fsm.StateMachine{&tape{}, &batchTape{}} {
		l, commands := newSessionLog(t, machine), unanswered(1, PipelineWindow+1, "a")
		l.apply(begin(1))
		first := l.apply(commands...)
		require.NoError(t, first[PipelineWindow-1].err)
		require.ErrorIs(t, first[PipelineWindow].err, raft.ErrBusy)

		l.reload()

		require.True(t, slices.Equal(first[:PipelineWindow], l.apply(commands[:PipelineWindow]...)))
		_, err := decodeSessions(l.a.sessions.encode()[1:], sessionLimits)
		require.ErrorIs(t, err, raft.ErrCorrupt, "a table without a pipeline has no such session")
		l.apply(inOrder(PipelineWindow+1, 1, "b"), inOrder(PipelineWindow+2, PipelineWindow, "c"))
		require.LessOrEqual(t, cap(l.a.sessions.order.Back().Value.(*session).answers), 2*SessionWindow)
	}
}

func TestPipelineEvictsNoMoreThanAnotherBusySession(t *testing.T) {
	l := newSessionLog(t, nil)
	l.a = NewWithLimits(&tape{}, 0, SessionLimits{Sessions: 10, Answers: 2*SessionWindow + 1})
	l.apply(begin(0), call(0, 1, "idle"), begin(1), begin(2), begin(3))
	l.apply(unanswered(1, PipelineWindow, "a")...)
	l.reload()
	l.apply(unanswered(2, PipelineWindow, "b")...)
	require.Len(t, l.a.sessions.byID, 4)

	l.apply(call(3, 1, "c"))

	require.ErrorIs(t, l.apply(call(0, 1, "idle"))[0].err, raft.ErrSessionExpired)
	require.Len(t, l.a.sessions.byID, 3)
}

func TestPipelineKeepsResultsAsLargeAsAnotherSession(t *testing.T) {
	results := map[string]any{
		"number": 7, "fits": make([]byte, keptResultBytes/SessionWindow*7/8), "rest": make([]byte, keptResultBytes/10), "huge": make([]byte, 1<<20),
	}
	l := newSessionLog(t, &tape{result: func(command string) any { return results[command] }})
	l.apply(begin(0), begin(1), call(0, 1, "number"))
	require.False(t, l.a.sessions.hasLargeResults())
	commands := unanswered(1, 3*SessionWindow, "fits")

	l.apply(call(0, 2, "rest"))
	l.apply(commands...)

	require.True(t, l.a.sessions.hasLargeResults())
	require.NoError(t, l.apply(commands[0])[0].err)
	require.NoError(t, l.apply(call(0, 2, "rest"))[0].err)

	// The other sessions don't get that room.
	for s := 2; s < 40; s++ {
		l.apply(begin(s), call(s, 1, "huge"))
		require.LessOrEqual(t, l.a.sessions.bytes, maxResultBytes+2*SessionWindow*(1+len(results["fits"].([]byte))))
	}
}

func TestResultsOfAllPipelinesAreBounded(t *testing.T) {
	// A result that stays a Go value counts as liveBytes, and takes little memory here.
	results := map[string]any{"number": 7, "large": balance{1, 2}}
	l := newSessionLog(t, &tape{result: func(command string) any { return results[command] }})
	l.apply(begin(0), call(0, 1, "number"))
	most := 0
	for s := 1; s < 14; s++ {
		commands := unanswered(s, 700+SessionWindow, "number")
		for i := range 700 {
			commands[i].Command = []byte("large")
		}
		l.apply(begin(s))
		l.apply(commands...)
		most = max(most, l.a.sessions.bytes)
	}
	require.Greater(t, most, maxExtraBytes/2)
	require.LessOrEqual(t, most, maxResultBytes+maxExtraBytes)
	require.Equal(t, 7, l.apply(call(0, 1, "number"))[0].value)
}

// The answers of a session share their array with the record of a trial or a batch.
func TestUndoKeepsTheAnswersOfASlidingWindow(t *testing.T) {
	for seed := range uint64(3) {
		r := rand.New(rand.NewPCG(seed, 0))
		tried, untouched := newSessions(sessionLimits), newSessions(sessionLimits)
		tried.take(new(begin(1)))
		untouched.take(new(begin(1)))
		var number, answered uint64
		for range 50 {
			var batch []message.Session
			for range r.IntN(batchCommands) {
				if r.IntN(2000) == 0 || number-answered == PipelineWindow {
					answered += min(1+r.Uint64N(number-answered+1), number-answered)
				}
				number++
				batch = append(batch, inOrder(number, answered, "a"))
				batch[len(batch)-1].InOrder = number > 1
			}
			takeAll := func(table *sessions) {
				for i := range batch {
					require.Nil(t, table.take(&batch[i]))
				}
			}

			tried.begin()
			takeAll(tried)
			tried.rollBack()
			require.Equal(t, untouched.encode(), tried.encode(), "seed %d", seed)
			require.Equal(t, untouched.extraAnswers, tried.extraAnswers, "seed %d", seed)

			tried.begin()
			takeAll(tried)
			tried.commit()
			takeAll(untouched)
			for _, c := range batch {
				at, result := raft.LogID{Term: 1, Index: raft.Index(c.Number)}, encodedResult([]byte{resultTrue})
				tried.applied(&c, at, result)
				untouched.applied(&c, at, result)
			}
			require.Equal(t, untouched.encode(), tried.encode(), "seed %d", seed)
		}
	}
}

func TestCommandOfAPipelineAllocatesNothingInTheApplier(t *testing.T) {
	a := New(&numberer{}, 0)
	var entries []raft.Entry
	for i, c := range append([]message.Session{begin(1)}, unanswered(1, 4000, "a")...) {
		e, _ := raft.MakeEntry(nil, 1, raft.Index(i+1), raft.EntrySession, c.Append(nil))
		entries = append(entries, e)
	}
	waiters := make([]Waiter, 1000)

	allocations := testing.AllocsPerRun(3, func() {
		require.NoError(t, a.Apply(entries[:len(waiters)], waiters))
		entries = entries[len(waiters):]
	})

	require.Less(t, allocations, 10.0, "for 1,000 commands")
}

type numberer struct{ idle }

func (numberer) Apply(raft.Entry) any { return 7 }
