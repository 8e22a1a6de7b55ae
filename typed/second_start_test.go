package typed_test

import (
	"context"
	"log/slog"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"weak"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

type restarted struct{ Total int }

func (s *restarted) add(_ raft.Entry, n int) (int, error) {
	s.Total += n
	return s.Total, nil
}

func restartedOptions(t *testing.T, app *typed.App[restarted], id raft.PeerID) node.Options {
	link := transport.NewNetwork(1).Transport("a:1")
	t.Cleanup(func() { require.NoError(t, link.Close()) })
	return node.Options{ID: id, Dir: t.TempDir(), Peers: []raft.Peer{{ID: id, Addr: "a:1"}}, StateMachine: app.NewMachine(),
		Transport: link, Logger: slog.New(slog.DiscardHandler)}
}

func TestMachineServesOneStartThatAppliesCommands(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app := typed.New[restarted]()
		add := typed.Command(app, "add", (*restarted).add)
		var worksFor atomic.Pointer[node.Node]
		typed.Background(app, func(_ context.Context, _ string, n *node.Node) { worksFor.Store(n) })
		o := restartedOptions(t, app, "n1")
		n, err := node.Start(o)
		require.NoError(t, err)
		_, err = n.Read(t.Context())
		require.NoError(t, err)
		require.NoError(t, n.Stop(t.Context()))

		n, err = node.Start(o)
		require.NoError(t, err, "the first start has applied no command")
		synctest.Wait()
		require.Same(t, n, worksFor.Load())

		other := restartedOptions(t, app, "n2")
		other.StateMachine = o.StateMachine
		_, err = node.Start(other)
		require.ErrorContains(t, err, "is in use by member n1")
		total, err := add.Do(t.Context(), n, 3)
		require.NoError(t, err)
		require.Equal(t, 3, total)
		require.EqualValues(t, 1, n.Metrics().Commands["add"].Calls, "the refused start must leave the running member alone")
		require.NoError(t, n.Stop(t.Context()))

		_, err = node.Start(o)
		require.ErrorContains(t, err, "pass a new state machine")
	})
}

// The next start in the process must not need memory for two states.
func TestStoppedMemberIsFreedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app := typed.New[restarted]()
		add := typed.Command(app, "add", (*restarted).add)
		n, err := node.Start(restartedOptions(t, app, "n1"))
		require.NoError(t, err)
		_, err = add.Do(context.Background(), n, 1)
		require.NoError(t, err)
		require.NoError(t, n.Stop(context.Background()))
		stopped := weak.Make(n)
		synctest.Wait()
		for range 3 { // pools keep their objects for two collections
			runtime.GC()
		}
		require.True(t, stopped.Value() == nil)
	})
}
