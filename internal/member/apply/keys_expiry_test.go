package apply

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/keytable"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

func TestResultsOfKeysAreStoredForAnHour(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		l := newSessionLog(t, &tape{result: func(command string) any { return command }})
		inSession := keyed("early", "key with a session")
		for _, c := range []message.Session{
			{Op: message.SessionBegin, ID: inSession.ID}, *inSession.InSession(), keyed("k", "key in the table"), begin(1), call(1, 1, "no key"),
		} {
			l.applyTimed(timedEntry{c, 100})
		}
		if restarts {
			l.reload()
		}
		storedAt := func(second int64) string {
			l.applyTimed(timedEntry{inSession, second})
			cut, err := l.a.Pin(true)
			require.NoError(t, err)
			return string(cut.Sessions())
		}
		before, after := storedAt(3700), storedAt(3701)
		for _, result := range []string{"key with a session", "key in the table"} {
			require.Contains(t, before, result)
			require.NotContains(t, after, result)
		}
		require.Contains(t, after, "no key")
		require.ErrorIs(t, l.applyTimed(timedEntry{inSession, 3702})[0].err, ErrNoResult)
	}
}

// Without an applier, a session table expires keys as release 11 does.
func TestExpiryChangesNoDecision(t *testing.T) {
	limits := SessionLimits{Sessions: 3, Answers: 3, Keys: keytable.Limits{Keep: keyLimits.Keep, Keys: 4, ResultBytes: 1000}}
	for seed := range uint64(20) {
		chance, earlier, machine := rand.New(rand.NewPCG(seed, 0)), newSessions(limits), &batchTape{}
		l := &sessionLog{t: t, a: NewWithLimits(machine, 0, limits)}
		var want []string
		for step := range int64(200) {
			second := 300*step + chance.Int64N(2000)
			c := keyed(fmt.Sprint(chance.IntN(12)), fmt.Sprint(step))
			c.Expires = chance.Int64N(2) * (second + chance.Int64N(4000)) * 1000
			if step < 4 || chance.IntN(2) == 0 {
				c = message.Session{Op: message.SessionBegin, ID: c.ID}
			}
			l.applyTimed(timedEntry{c, second})
			if earlier.takeAt(&c, l.last, l.a.Time()) == nil {
				earlier.applied(&c, raft.LogID{Term: 1, Index: l.last}, encodedResult([]byte{resultNil}))
				want = append(want, string(c.Command))
			}
			if chance.IntN(15) == 0 {
				l.reload()
			}
		}
		require.Greater(t, len(want), 12, "seed %d", seed)
		require.Equal(t, want, machine.commands, "seed %d", seed)
	}
}
