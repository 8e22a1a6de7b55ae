package service

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/callcount"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

func TestMetricsByCommandAndQuery(t *testing.T) {
	divide := func(_ *account, by int) (int, error) {
		time.Sleep(time.Millisecond)
		if by < 0 {
			return 0, errors.New("negative")
		}
		return 1 / by, nil
	}
	app := typed.New[account]()
	command := typed.Command(app, "divide", func(a *account, _ raft.Entry, by int) (int, error) { return divide(a, by) })
	query := typed.Query(app, "divide", divide)
	synctest.Test(t, func(t *testing.T) {
		n, err := node.Start(node.Options{ID: "n1", Dir: t.TempDir(), StateMachine: app.NewMachine(), Logger: quiet,
			Peers: []raft.Peer{{ID: "n1", Addr: "n1:1"}}, Transport: transport.NewNetwork(1).Transport("n1:1")})
		require.NoError(t, err)
		defer n.Stop(t.Context())
		_, _ = command.Do(t.Context(), n, 1, typed.Key("k"))
		_, _ = command.Do(t.Context(), n, 1, typed.Key("k"))
		_, _ = command.Do(t.Context(), n, -1)
		_, _ = command.Do(t.Context(), n, 0)
		_, _ = query.Do(t.Context(), n, 1)
		_, _ = query.Do(t.Context(), n, -1)
		require.Panics(t, func() { _, _ = query.Do(t.Context(), n, 0) })

		m := n.Metrics()
		commands := m.Commands["divide"]
		require.GreaterOrEqual(t, commands.Time, time.Millisecond)
		require.Equal(t, node.CallMetrics{Calls: 2, Refusals: 1, Panics: 1, Time: commands.Time}, commands)
		require.Equal(t, map[string]node.CallMetrics{"divide": {Calls: 3, Refusals: 1, Panics: 1, Time: 3 * time.Millisecond}},
			m.Queries)
	})
}

// BenchmarkCountingCommands applies batches of 100 commands that do next to nothing.
func BenchmarkCountingCommands(b *testing.B) {
	for _, counted := range []bool{false, true} {
		b.Run(fmt.Sprint("counted=", counted), func(b *testing.B) {
			m := bank.NewMachine()
			if counted {
				m.(bridge.Machine).CountIn(new(callcount.Calls))
			}
			entries := slices.Repeat([]raft.Entry{{Kind: raft.EntryCommand, Data: deposit.Encode(1)}}, 100)
			var batch fsm.Batch
			for b.Loop() {
				batch.Reset(entries)
				if err := m.(fsm.BatchApplier).ApplyBatch(&batch); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
