package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport/tcptransport"
	"github.com/jraft-go/jraft/typed"
)

// BenchmarkRoutedWrites compares writes on the leader's own replica with those of a process that
// has no replica, with real disks and sockets. They take turns, so that a busy machine slows both
// alike.
func BenchmarkRoutedWrites(b *testing.B) {
	leader, _, outsider := startOverTCP(b)
	payload := make([]byte, 100)
	for _, clients := range []int{1, 64, 512} {
		b.Run(fmt.Sprint("clients=", clients), func(b *testing.B) {
			const each = 20
			var took [2]time.Duration
			for b.Loop() {
				for i, target := range []func() typed.Target{
					func() typed.Target { return leader },
					func() typed.Target { return outsider.Group("acme") },
				} {
					var all sync.WaitGroup
					began := time.Now()
					for range clients {
						all.Go(func() {
							for range each {
								if _, err := tallyEcho.Do(b.Context(), target(), payload); err != nil {
									b.Error(err)
								}
							}
						})
					}
					all.Wait()
					took[i] += time.Since(began)
				}
			}
			b.ReportMetric(float64(b.N*clients*each)/took[0].Seconds(), "local-writes/s")
			b.ReportMetric(float64(took[0])/float64(took[1]), "routed/local")
		})
	}
}

// BenchmarkRoutedReads shows what routing adds to a query. Like a route of package service, each call has its own
// deadline, and its own [Group].
func BenchmarkRoutedReads(b *testing.B) {
	leader, leading, outsider := startOverTCP(b)
	for _, way := range []struct {
		name   string
		target func() typed.Target
	}{
		{"node", func() typed.Target { return leader }},
		{"leader", func() typed.Target { return leading.Group("acme") }},
		{"outsider", func() typed.Target { return outsider.Group("acme") }},
	} {
		b.Run(way.name, func(b *testing.B) {
			b.ReportAllocs()
			b.SetParallelism(16)
			b.RunParallel(func(pb *testing.PB) {
				for pb.Next() {
					ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
					if _, err := tallySum.Do(ctx, way.target(), struct{}{}); err != nil {
						b.Error(err)
					}
					cancel()
				}
			})
		})
	}
}

// startOverTCP starts four processes with the group "acme".
func startOverTCP(b *testing.B) (leader *node.Node, leading, outsider *Cluster) {
	silent := slog.New(slog.DiscardHandler)
	var hosts []node.HostOptions
	var seeds []string
	for _, id := range []raft.PeerID{"n1", "n2", "n3", "n4"} {
		tr, err := tcptransport.Listen("127.0.0.1:0", tcptransport.WithLogger(silent))
		require.NoError(b, err)
		b.Cleanup(func() { _ = tr.Close() })
		hosts = append(hosts, node.HostOptions{ID: id, Dir: b.TempDir(), Transport: tr, Logger: silent})
		seeds = append(seeds, tr.Addr())
	}
	all := map[raft.PeerID]*Cluster{}
	for _, h := range hosts {
		c, err := Start(b.Context(), h, tallyApp, Options{Seeds: seeds[:3], Admit: autopilot.AdmitAll})
		require.NoError(b, err)
		b.Cleanup(func() { _ = c.Stop(context.Background()) })
		all[h.ID] = c
	}
	require.NoError(b, all["n1"].Create(b.Context(), "acme"))
	g := all["n1"].dir.group("acme")
	for id, c := range all {
		if !g.Lists(id) {
			outsider = c
		}
	}
	_, err := tallyAdd.Do(b.Context(), outsider.Group("acme"), 1)
	require.NoError(b, err)
	leading = all[outsider.router.leader(g.ID)]
	leader, ok := leading.host.Group(g.ID)
	require.True(b, ok)
	return leader, leading, outsider
}
