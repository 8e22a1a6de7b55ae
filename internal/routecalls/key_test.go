package routecalls

import (
	"context"
	"crypto/sha256"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/callerr"
	"github.com/jraft-go/jraft/raft"
)

// group takes a second for each command, and remembers the command of each key.
type group struct {
	// mu lets a planted defect, whose commands take no turns, fail a test instead of crashing it.
	mu    sync.Mutex
	byKey map[string]string
	ran   []string
	fence error
}

func (g *group) KeyTable() Table   { return Table{Owner: g} }
func (g *group) CheckRetry() error { return g.fence }

func newRequest() *Request {
	return &Request{Client: Client{Key: "k", ParseExpiry: func(string) time.Time { return time.Time{} }}}
}

func (g *group) send(ctx context.Context, r *Request, command string) error {
	return r.SendWithKey(ctx, g, func(key Key) error {
		time.Sleep(time.Second)
		g.mu.Lock()
		defer g.mu.Unlock()
		switch first, known := g.byKey[key.Text]; {
		case !known:
			g.byKey[key.Text], g.ran = command, append(g.ran, command)
		case first != command:
			return &raft.Error{Outcome: raft.NotAppended, Err: raft.ErrKeyReused}
		}
		return nil
	})
}

// attempt sends one command for each letter, side by side. They get in line in that order.
func (g *group) attempt(ctx context.Context, commands string) error {
	r, errs := newRequest(), make([]error, len(commands))
	var all sync.WaitGroup
	for i, command := range strings.Split(commands, "") {
		all.Go(func() { errs[i] = g.send(ctx, r, command) })
		synctest.Wait()
	}
	all.Wait()
	return errors.Join(errs...)
}

func permutations(letters string) (all []string) {
	if len(letters) < 2 {
		return []string{letters}
	}
	for i := range letters {
		for _, rest := range permutations(letters[:i] + letters[i+1:]) {
			all = append(all, letters[i:i+1]+rest)
		}
	}
	return all
}

func TestARetryCompletesCommandsThatArriveInAnyOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const commands = "abacd"
		for done := range len(commands) + 1 {
			for _, order := range permutations(commands) {
				g := &group{byKey: map[string]string{}}
				require.NoError(t, g.attempt(t.Context(), commands[:done]))
				require.NoError(t, g.attempt(t.Context(), order))
				require.Equal(t, "aabcd", strings.Join(slices.Sorted(slices.Values(g.ran)), ""), "%s after %d commands", order, done)
			}
		}
	})
}

func TestARetryWithAnotherCommandRunsNothingNew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, order := range permutations("aBcd") {
			g := &group{byKey: map[string]string{}}
			require.NoError(t, g.attempt(t.Context(), "abc"))
			err := g.attempt(t.Context(), order)
			require.ErrorIs(t, err, raft.ErrKeyReused)
			require.ErrorContains(t, err, "service.Key")
			require.Equal(t, []string{"a", "b", "c"}, g.ran)
		}
	})
}

func TestACommandThatGetsNoTurnNamesTheRemedy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &group{byKey: map[string]string{}}
		ctx, cancel := context.WithTimeout(t.Context(), 1500*time.Millisecond)
		defer cancel()
		err := g.attempt(ctx, "abcd")
		require.Equal(t, raft.NotAppended, raft.OutcomeOf(err))
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorContains(t, err, "service.Idempotent")
		require.Equal(t, []string{"a", "b"}, g.ran)
	})
}

func TestOnlyAnAnswerOfTheGroupUsesUpAKey(t *testing.T) {
	r, position := newRequest(), 0
	for _, c := range []struct {
		err    error
		isUsed bool
	}{
		{nil, true},
		{&raft.Error{Outcome: raft.NotAppended, Err: raft.ErrBusy}, false},
		{&raft.Error{Outcome: raft.Unknown, Err: raft.ErrLeadershipLost}, false},
		{&raft.Error{Outcome: raft.Committed, Err: context.DeadlineExceeded}, false},
		{&raft.Error{Outcome: raft.Committed, Err: errors.New("the result is lost")}, true},
		{nil, true},
	} {
		turn, err := r.AwaitTurn(t.Context(), (*group)(nil))
		require.NoError(t, err)
		require.Equal(t, "k\x00"+strconv.Itoa(position)+"\x00", turn.Key.Text)
		require.Equal(t, c.err, turn.End(c.err))
		if c.isUsed {
			position++
		}
	}
}

func TestARefusalSaysWhetherTheRequestItselfMayHaveUsedTheKey(t *testing.T) {
	r, g := newRequest(), &group{}
	end := func(err error) error { return r.SendWithKey(t.Context(), g, func(Key) error { return err }) }
	reused := &raft.Error{Outcome: raft.NotAppended, Err: raft.ErrKeyReused}
	require.ErrorIs(t, end(reused), errOtherCourse)
	require.Error(t, end(&raft.Error{Outcome: raft.Unknown, Err: context.DeadlineExceeded}))
	require.ErrorIs(t, end(reused), errAfterDoubt)
	require.NoError(t, end(nil))
	require.ErrorIs(t, end(reused), errOtherCourse)
}

func TestOnlyAMarkedRetryIsRefusedByAGroupWithoutKeys(t *testing.T) {
	g, r := &group{fence: callerr.ErrKeyIgnored}, newRequest()
	require.NoError(t, r.SendWithKey(t.Context(), g, func(Key) error { return nil }))
	r.Client.IsRetry = true
	_, err := r.AwaitTurn(t.Context(), g)
	require.ErrorIs(t, err, callerr.ErrKeyIgnored)
	require.Equal(t, raft.Unknown, raft.OutcomeOf(err))
}

// Running groups have hashes of these values.
func TestAKeyKeepsItsForm(t *testing.T) {
	c := newRequest().Client
	c.Credentials = [3][]string{{"Bearer ann"}, {"a=1", "b=2"}}
	sum := sha256.Sum256([]byte("k\x00Bearer ann\n\x00a=1\nb=2\n\x00"))
	require.Equal(t, Key{Text: "k\x0012\x00", Caller: [16]byte(sum[:])}, c.keyAt(12))
}
