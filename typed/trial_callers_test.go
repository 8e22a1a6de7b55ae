package typed_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

const endlessNap = 24 * time.Hour

// napWithin calls a member, and leaves after the timeout.
func (g *napper) napWithin(timeout time.Duration, member int, d time.Duration, opts ...typed.DoOption) error {
	ctx, cancel := context.WithTimeout(g.t.Context(), timeout)
	defer cancel()
	_, err := g.nap.Do(ctx, g.nodes[member], d, opts...)
	return err
}

// hung returns the members whose liveness probes fail.
func (g *napper) hung() (members []int) {
	for i, n := range g.nodes {
		for _, f := range n.Health().Problems {
			if f.Kind == "hung" {
				members = append(members, i)
			}
		}
	}
	return members
}

func TestWritesResumeSoonAfterTheCallerOfAnEndlessCommandHasLeft(t *testing.T) {
	slow.Test(t)
	for member := range 2 {
		bubble.Run(t, fmt.Sprint(member), func(t *testing.T) {
			g := startNapper(t)
			require.Error(t, g.napWithin(3*time.Second, member, endlessNap))

			require.NoError(t, g.napWithin(8*time.Second, 2, 0, typed.Key("k")))

			require.Empty(t, g.hung())
			time.Sleep(time.Minute)
			require.Equal(t, []int{0}, g.hung())
		})
	}
}

// The command outlasts leaders, and is tried on several members.
func TestLongCommandFailsNoProbeWhileItsCallerWaits(t *testing.T) {
	slow.Test(t)
	for member := range 2 {
		bubble.Run(t, fmt.Sprint(member), func(t *testing.T) {
			g, done := startNapper(t), make(chan error, 1)
			go func() { done <- g.napWithin(time.Hour, member, 75*time.Second, typed.Key("k")) }()
			time.Sleep(time.Second)
			go func() { _ = g.napWithin(time.Hour, 2, 0) }()

			for ; len(done) == 0; time.Sleep(time.Second) {
				require.Empty(t, g.hung())
			}

			require.NoError(t, <-done)
		})
	}
}

func TestLeaderStaysWhileACallerMayBeWaiting(t *testing.T) {
	slow.Test(t)
	const takes = 15 * time.Second
	for name, call := range map[string]func(*napper){
		"a retry through other members": func(g *napper) {
			for i := range 5 {
				_ = g.napWithin(2*time.Second, i%3, takes, typed.Key("k"))
				time.Sleep(time.Second)
			}
		},
		"Submit": func(g *napper) {
			g.nodes[1].Submit(g.nap.Encode(takes), func(node.Result, error) {})
		},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			g := startNapper(t)
			term := g.nodes[0].Status().Term
			go call(g)
			time.Sleep(time.Second)

			require.NoError(t, g.napWithin(time.Minute, 2, 0))

			require.Equal(t, term, g.nodes[0].Status().Term)
		})
	}
}

// garbledCalls makes other members refuse each request, and so the search for a caller.
type garbledCalls struct{ transport.Transport }

func (c garbledCalls) Call(ctx context.Context, to string, r *transport.Request) ([]byte, error) {
	garbled := *r
	garbled.Body = []byte("unknown")
	return c.Transport.Call(ctx, to, &garbled)
}

func TestLeaderKeepsItsPatienceBesideMembersThatCannotNameTheirCallers(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		g := startNapper(t)
		g.stop(0)
		g.links[0] = garbledCalls{g.net.Transport(g.peers[0].Addr)}
		g.nodes[0] = must(node.Start(g.options(0)))
		time.Sleep(5 * time.Second)
		must(g.nodes[1].TransferLeadership(t.Context(), "n1"))
		time.Sleep(time.Second)
		require.Error(t, g.napWithin(time.Second, 1, endlessNap))

		require.ErrorIs(t, g.napWithin(50*time.Second, 2, 0), raft.ErrBusy)

		require.NoError(t, g.napWithin(20*time.Second, 2, 0, typed.Key("k")))
		require.Equal(t, []int{0}, g.hung())
	})
}
