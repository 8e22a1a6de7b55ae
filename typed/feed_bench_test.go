package typed_test

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// BenchmarkIdleReaders reports the rate of writes beside 1,000 readers of other keys, as a share of
// the rate without them. Each round measures both.
func BenchmarkIdleReaders(b *testing.B) {
	const readers, clients = 1000, 16
	a := newLeases()
	n := must(node.Start(node.Options{
		ID: "n1", Dir: b.TempDir(), StateMachine: a.NewMachine(), Logger: slog.New(slog.DiscardHandler),
		Transport: transport.NewNetwork(1).Transport("n1:1"),
		Peers:     []raft.Peer{{ID: "n1", Addr: "n1:1"}},
	}))
	defer n.Stop(context.Background())
	write := func() (count [clients]int) {
		var all sync.WaitGroup
		for i := range clients {
			all.Go(func() {
				for end := time.Now().Add(time.Second); time.Now().Before(end); count[i]++ {
					must(a.grant.Do(b.Context(), n, Grant{"busy/key", time.Hour}))
				}
			})
		}
		all.Wait()
		return count
	}
	var without, with float64
	for b.Loop() {
		for _, count := range write() {
			without += float64(count)
		}
		ctx, cancel := context.WithCancel(b.Context())
		for i := range readers {
			a.follow(ctx, n, fmt.Sprint("idle/", i), "")
		}
		time.Sleep(100 * time.Millisecond)
		for _, count := range write() {
			with += float64(count)
		}
		cancel()
	}
	b.ReportMetric(with/without, "share")
	b.ReportMetric(without/float64(b.N), "writes/s")
}
