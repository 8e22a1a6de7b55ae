package routecalls

import (
	"context"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/callerr"
	"github.com/jraft-go/jraft/raft"
)

// expiringGroup forgets a key at its expiry.
type expiringGroup struct {
	group
	// ahead is how far the group's clock is ahead of this machine's.
	ahead   time.Duration
	expires time.Time
	// keys has the expiry of each key, or zero for a lasting key.
	keys map[string]time.Time
	runs map[string]int
}

// newExpiringGroup returns a group whose client's key expires in a minute.
func newExpiringGroup(ahead time.Duration) *expiringGroup {
	return &expiringGroup{ahead: ahead, expires: time.Now().Add(ahead + time.Minute), keys: map[string]time.Time{}, runs: map[string]int{}}
}

func (g *expiringGroup) request() *Request {
	return &Request{Client: Client{Key: "k", ParseExpiry: func(string) time.Time { return g.expires }}}
}

func (g *expiringGroup) returnedRequest() *Request {
	r := g.request()
	r.NoteReturn()
	return r
}

func (g *expiringGroup) apply(key Key, command string) error {
	now := time.Now().Add(g.ahead)
	hasPassed := func(expires time.Time) bool { return !expires.IsZero() && now.After(expires) }
	if expires, known := g.keys[key.Text]; known && !hasPassed(expires) {
		return nil
	}
	if hasPassed(key.Expires) {
		return &raft.Error{Outcome: raft.Unknown, Err: callerr.KeyExpired{Now: now}}
	}
	g.keys[key.Text] = key.Expires
	g.runs[command]++
	return nil
}

func (g *expiringGroup) call(r *Request, command string) error {
	return r.SendWithKey(context.Background(), g, func(key Key) error { return g.apply(key, command) })
}

// callUnanswered is a call that the group executes, but whose answer is lost.
func (g *expiringGroup) callUnanswered(r *Request, command string) {
	_ = r.SendWithKey(context.Background(), g, func(key Key) error {
		_ = g.apply(key, command)
		return &raft.Error{Outcome: raft.Unknown, Err: context.DeadlineExceeded}
	})
}

// callRetrying is a call that loses its first answer, and retries by itself after a pause.
func (g *expiringGroup) callRetrying(r *Request, command string, pause time.Duration) error {
	return r.SendWithKey(context.Background(), g, func(key Key) error {
		_ = g.apply(key, command)
		time.Sleep(pause)
		return callerr.AfterLostAnswer(g.apply(key, command))
	})
}

// withEachClock runs a test with a group whose clock is behind this machine's, equal to it, and ahead of it.
func withEachClock(t *testing.T, test func(*testing.T, *expiringGroup)) {
	for _, ahead := range []time.Duration{-time.Hour, 0, time.Hour} {
		synctest.Test(t, func(t *testing.T) { test(t, newExpiringGroup(ahead)) })
	}
}

func TestALateCommandGetsALastingKeyOnlyAfterTheExpiry(t *testing.T) {
	withEachClock(t, func(t *testing.T, g *expiringGroup) {
		r := g.returnedRequest()
		g.callUnanswered(r, "a")
		require.NoError(t, g.call(r, "a"))
		time.Sleep(2 * time.Minute)
		require.NoError(t, g.call(r, "b"))
		require.Equal(t, map[string]int{"a": 1, "b": 1}, g.runs)
		require.Equal(t, map[string]time.Time{"k\x000\x00": g.expires, "k\x001\x00": {}}, g.keys)
	})
}

func TestOnlyALateCommandOfAnUnmarkedAttemptOutlastsTheExpiry(t *testing.T) {
	withEachClock(t, func(t *testing.T, g *expiringGroup) {
		running, marked := g.request(), g.returnedRequest()
		marked.Client.IsRetry = true
		time.Sleep(2 * time.Minute)
		require.ErrorIs(t, g.call(running, "a"), raft.ErrKeyExpired)
		require.ErrorIs(t, g.call(marked, "a"), errOutlasted)
		require.Empty(t, g.runs)
	})
}

func TestALateCommandSurvivesLostAnswersAfterTheExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newExpiringGroup(0)
		r := g.returnedRequest()
		time.Sleep(2 * time.Minute)
		g.callUnanswered(r, "a")
		require.NoError(t, g.callRetrying(r, "a", time.Minute))
		require.Equal(t, map[string]int{"a": 1}, g.runs)
	})
}

// One attempt repeats each of its commands until it succeeds, with drawn clocks, pauses and lost answers.
func TestAnAttemptNeverRunsALateCommandTwice(t *testing.T) {
	for seed := range uint64(500) {
		synctest.Test(t, func(t *testing.T) {
			dice := rand.New(rand.NewPCG(seed, 0))
			pause := func() time.Duration { return time.Duration(dice.IntN(50)) * time.Second }
			ahead, behind := pause(), pause()
			g := newExpiringGroup(3 * (ahead - behind))
			r, command := g.request(), 'a'
			for range 8 {
				time.Sleep(pause())
				if dice.IntN(2) == 0 {
					r.NoteReturn()
				}
				err := context.DeadlineExceeded
				switch dice.IntN(3) {
				case 0:
					err = g.call(r, string(command))
				case 1:
					err = g.callRetrying(r, string(command), pause())
				case 2:
					g.callUnanswered(r, string(command))
				}
				require.LessOrEqual(t, g.runs[string(command)], 1, "seed %d", seed)
				if err == nil {
					require.Equal(t, 1, g.runs[string(command)], "seed %d", seed)
					command++
				}
			}
		})
	}
}
