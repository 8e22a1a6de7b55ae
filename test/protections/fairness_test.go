package protections

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

func TestOverloads(t *testing.T) {
	slow.Test(t)
	eachSeed(t, seeds(8), func(t *testing.T, seed uint64, r *report) {
		v := drawOverload(seed)
		o := v.run(t)
		r.note("%v\nprotected: %v", v, o)
		r.find("the manual says", v.unfairness(o)...)
	})
}

func TestAllowOverloadRefusesNoCall(t *testing.T) {
	slow.Test(t)
	isRefused := func(r result) bool { return strings.Contains(r.Err, raft.ErrBusy.Error()) }
	for _, k := range kinds {
		w := &workload{deployment: drawEqualMachines(newDice(1, forDeployment), k)}
		w.traffic = traffic{lasts: 6 * second, rate: 30, via: w.serving(), cost: 100 * ms, spread: equalCosts, deadline: 3 * second}
		w.drawArrivals(newDice(1, forArrivals))

		require.True(t, slices.ContainsFunc(w.run(t).Calls, isRefused), k)
		require.False(t, slices.ContainsFunc(w.run(t, withoutThrottle).Calls, isRefused), k)
	}
}

func TestAllowOverloadReachesTheGroupsOfACluster(t *testing.T) {
	slow.Test(t)
	for _, allow := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			link := transport.NewNetwork(1).Transport("n1:1")
			defer link.Close()
			app := typed.New[typedState]()
			write := typed.Command(app, "write", func(*typedState, raft.Entry, int) (int, error) { time.Sleep(100 * ms); return 0, nil })
			host := node.HostOptions{ID: "n1", Dir: t.TempDir(), Transport: link, Logger: slog.New(slog.DiscardHandler)}
			c, err := cluster.Start(t.Context(), host, app,
				cluster.Options{Seeds: []string{"n1:1"}, Replicas: 1, Admit: autopilot.AdmitAll, AllowOverload: allow})
			require.NoError(t, err)
			defer c.Stop(context.Background())
			time.Sleep(10 * second)
			require.NoError(t, c.Create(t.Context(), "g"))

			var refused atomic.Bool
			var callers sync.WaitGroup
			for range 150 {
				callers.Go(func() {
					ctx, cancel := callContext(3 * second)
					defer cancel()
					if _, err := write.Do(ctx, c.Group("g"), 0); errors.Is(err, raft.ErrBusy) {
						refused.Store(true)
					}
				})
				time.Sleep(30 * ms)
			}
			callers.Wait()
			require.Equal(t, !allow, refused.Load())
		})
	}
}
