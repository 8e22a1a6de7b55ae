package prometheus_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	raftprom "github.com/jraft-go/jraft/contrib/prometheus"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

func TestHostSumsCallsOverItsGroups(t *testing.T) {
	type state struct{ Events typed.Log[int] }
	app := typed.New[state]()
	emit := typed.Command(app, "emit", func(s *state, e raft.Entry, n int) (int, error) {
		if n < 0 {
			return 0, errors.New("negative")
		}
		s.Events.Append(e, "", 1/n)
		return 0, nil
	})
	echo := typed.Query(app, "echo\xff", func(_ *state, n int) (int, error) { return n, nil })
	typed.Feed(app, "events", func(s *state) *typed.Log[int] { return &s.Events }).
		Deliver("mail", func(context.Context, string, []typed.Event[int]) error { return errors.New("down") })

	synctest.Test(t, func(t *testing.T) {
		h, err := node.NewHost(node.HostOptions{ID: "n1", Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler),
			Transport: transport.NewNetwork(1).Transport("n1:1")})
		require.NoError(t, err)
		defer h.Stop(context.Background())
		var n *node.Node
		for i := range 3 {
			n, err = h.Start(node.Options{Group: raft.GroupID(fmt.Sprint("g", i)), StateMachine: app.NewMachine(),
				Peers: []raft.Peer{{ID: "n1", Addr: "n1:1"}}, Bootstrap: node.BootstrapIfEmpty})
			require.NoError(t, err)
			for _, arg := range []int{1, -1, 0} {
				_, err = emit.Do(t.Context(), n, arg)
				require.Equal(t, arg == 1, err == nil, err)
			}
			_, err = echo.Do(t.Context(), n, 1)
			require.NoError(t, err)
		}
		require.NoError(t, h.Remove(t.Context(), "g0"))

		registry := prometheus.NewPedanticRegistry()
		registry.MustRegister(raftprom.NewHostCollector(h), raftprom.NewCollector(n))
		problems, err := testutil.GatherAndLint(registry)
		require.NoError(t, err)
		require.Empty(t, problems)
		families, err := registry.Gather()
		require.NoError(t, err)
		s := samples{}
		for _, f := range families {
			s[f.GetName()] = f
		}
		require.EqualValues(t, 6, s.sum(t, "jraft_command_calls_total", "command", "emit"))
		require.EqualValues(t, 3, s.sum(t, "jraft_command_refusals_total", "command", "emit"))
		require.EqualValues(t, 3, s.sum(t, "jraft_command_panics_total", "command", "emit"))
		require.EqualValues(t, 3, s.sum(t, "jraft_query_calls_total", "query", "echo\ufffd"))
		require.EqualValues(t, 2, s.sum(t, "jraft_undelivered_events", "group", "*"))
		require.EqualValues(t, 1, s.sum(t, "jraft_undelivered_events", "group", "g2"))

		// A restore takes the gauge back with the state, and leaves the counters alone.
		var backup bytes.Buffer
		_, err = n.Backup(t.Context(), &backup)
		require.NoError(t, err)
		_, err = emit.Do(t.Context(), n, 1)
		require.NoError(t, err)
		require.EqualValues(t, 3, h.Metrics().Undelivered)
		require.NoError(t, n.Restore(t.Context(), &backup))
		require.EqualValues(t, 2, h.Metrics().Undelivered)
		require.EqualValues(t, 7, h.Metrics().Commands["emit"].Calls)
	})
}
