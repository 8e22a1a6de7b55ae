package typed_test

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/callerr"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
	"github.com/jraft-go/jraft/typed/internal/wire"
)

// panicIn returns the error with the value of the panic for which a call was refused, or nil.
func panicIn(err error) error {
	if p, ok := errors.AsType[*callerr.Panic](err); ok {
		return p.Cause
	}
	return nil
}

func TestCallersGetNoTextOfAPanic(t *testing.T) {
	const secret = "the card 4111"
	app := typed.New[int]()
	audit := typed.Command(app, "audit", func(*int, raft.Entry, int) (int, error) { panic(secret) })
	requireRefused := func(_ int, err error) {
		t.Helper()
		require.ErrorContains(t, err, "would panic")
		require.NotContains(t, err.Error(), secret)
	}
	// A leader of release 16 stores the panic's value in the entry, and so in the result of a session.
	requireRefused(audit.Result(wire.TextReply(wire.ReplyPanicked, "%q", secret)))

	synctest.Test(t, func(t *testing.T) {
		ctx, g := t.Context(), rafttest.New(t, 3, app.NewMachine, quiet)
		for _, id := range []raft.PeerID{"n1", "n2", "n3"} {
			n := g.Node(id)
			requireRefused(audit.Do(ctx, n, 1))
			requireRefused(audit.Do(ctx, n, 1, typed.Key("k")))

			session := must(n.NewSession(ctx)).ID()
			for range 2 {
				stored := must(n.Apply(ctx, audit.Encode(1), node.Once(session, 1))).Value
				require.NotContains(t, string(stored.([]byte)), secret)
				requireRefused(audit.Result(stored))
			}
		}
	})
}
