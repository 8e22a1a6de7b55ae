package typed_test

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

type issued struct {
	Secrets []string `codec:",small"`
}

// untaggedToken is NewToken in a release without the tag.
type untaggedToken struct{ Owner, Secret string }

type issuer[A NewToken | untaggedToken] struct {
	*typed.App[issued]
	issue *typed.CommandOf[A, string]
}

func newIssuer[A NewToken | untaggedToken](opts ...typed.Option) issuer[A] {
	app := typed.New[issued](opts...)
	return issuer[A]{app, typed.Command(app, "issue", func(s *issued, _ raft.Entry, arg A) (string, error) {
		token := NewToken(arg)
		s.Secrets = append(s.Secrets, token.Secret)
		return token.Secret, nil
	})}
}

// attempt draws a new secret, as a route does.
func (i issuer[A]) attempt(to typed.Target, owner string, key typed.DoOption) (string, error) {
	return i.issue.Do(context.Background(), to, A(NewToken{owner, rand.Text()}), key)
}

func TestRetryWithAnotherRandomFieldGetsTheFirstResult(t *testing.T) {
	for name, opts := range map[string][]typed.Option{
		"plain": {typed.NoRollback()}, "atomic": nil, "json": {typed.Codec(json.Marshal, json.Unmarshal)},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			i := newIssuer[NewToken](opts...)
			g := rafttest.New(t, 3, i.NewMachine, quiet)
			for _, key := range []typed.DoOption{typed.Key("k"), typed.ExpiringKey("e", time.Now().Add(time.Minute))} {
				first := must(i.attempt(g.Node("n1"), "ann", key))
				require.Equal(t, first, must(i.attempt(g.Node("n2"), "ann", key)))
				must(g.Node("n1").Snapshot(t.Context()))
				g.PowerLoss()
				g.Restart()
				for _, id := range []raft.PeerID{"n1", "n2", "n3"} {
					require.Equal(t, first, must(i.attempt(g.Node(id), "ann", key)), id)
				}
				_, err := i.attempt(g.Node("n3"), "bob", key)
				require.ErrorIs(t, err, typed.ErrKeyReused, "the other fields still count")
			}
			g.SameState()
		})
	}
}

func TestRandomFieldsMayBeAnywhereInTheArgument(t *testing.T) {
	type salted struct {
		Salt []byte `codec:",random"`
	}
	type tree struct {
		salted
		Token    NewToken
		Optional *NewToken
		ByName   map[string]NewToken
		Children []tree
	}
	app := typed.New[struct{ Calls int }]()
	call := typed.Command(app, "call", func(s *struct{ Calls int }, _ raft.Entry, _ tree) (int, error) {
		s.Calls++
		return s.Calls, nil
	})
	argument := func(owner string) tree {
		token := func() NewToken { return NewToken{owner, rand.Text()} }
		return tree{Children: []tree{{salted{[]byte(rand.Text())}, token(), new(token()), map[string]NewToken{"a": token()}, nil}}}
	}
	ctx, d, first := t.Context(), newDirect(t, app.NewMachine()), argument("ann")
	must(call.Do(ctx, d, first, typed.Key("k")))
	require.NotEmpty(t, first.Children[0].Optional.Secret, "the caller's argument is unchanged")
	require.Equal(t, 1, must(call.Do(ctx, d, argument("ann"), typed.Key("k"))))
	_, err := call.Do(ctx, d, argument("bob"), typed.Key("k"))
	require.ErrorIs(t, err, typed.ErrKeyReused)
}

// The entry decides how a request is hashed. So members agree, and a replay is unchanged, whichever program has the tag.
func TestTheTagOfAMemberChangesNoState(t *testing.T) {
	ctx, tagged, untagged := t.Context(), newIssuer[NewToken](), newIssuer[untaggedToken]()
	d := newDirect(t, tagged.NewMachine())
	other := untagged.NewMachine()
	both := targetFunc(func(cmd []byte) (node.Result, error) {
		r, err := d.Apply(ctx, cmd)
		other.Apply(d.entry)
		require.Equal(t, digestOf(d.machines[0]), digestOf(other))
		return r, err
	})

	first := must(tagged.attempt(both, "ann", typed.Key("new")))
	require.Equal(t, first, must(untagged.attempt(both, "ann", typed.Key("new"))), "a retry without the hash")

	first = must(untagged.attempt(both, "ann", typed.Key("old")))
	require.Equal(t, first, must(tagged.issue.Do(ctx, both, NewToken{"ann", first}, typed.Key("old"))), "the same secret")
	_, err := tagged.attempt(both, "ann", typed.Key("old"))
	require.ErrorIs(t, err, typed.ErrKeyReused, "the first attempt's fingerprint has its secret")
}

func TestAPanicLogsNoRandomField(t *testing.T) {
	app := typed.New[issued]()
	issue := typed.Command(app, "issue", func(s *issued, _ raft.Entry, _ NewToken) (string, error) { return s.Secrets[0], nil })
	m := app.NewMachine()
	require.Panics(t, func() { m.Apply(raft.Entry{Index: 1, Data: issue.Encode(NewToken{"ann", "a secret"})}) })
	_, _, argument := bridge.MachineOf(m).RunningCommand()
	require.JSONEq(t, `{"Owner": "ann", "Secret": ""}`, argument)
}

type targetFunc func(cmd []byte) (node.Result, error)

func (f targetFunc) Apply(_ context.Context, cmd []byte, _ ...node.ApplyOption) (node.Result, error) {
	return f(cmd)
}

func TestGoldenCommandWithARequestHash(t *testing.T) {
	i := newIssuer[NewToken](typed.NoRollback())
	d := newDirect(t, i.NewMachine())
	recording := targetFunc(func(cmd []byte) (node.Result, error) {
		return d.Apply(t.Context(), golden(t, "command-with-request", cmd))
	})
	must(i.issue.Do(t.Context(), recording, NewToken{"ann", "first"}, typed.Key("k")))
	require.Equal(t, "first", must(i.attempt(d, "ann", typed.Key("k"))))
}
