package node_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
)

type nothingInBatches struct{ nothing }

func (nothingInBatches) ApplyBatch(*fsm.Batch) error { return nil }

// BenchmarkApplyWithDeadline measures quick commands that the throttle could hold back. The logs are in memory, so that
// no sync hides its cost.
func BenchmarkApplyWithDeadline(b *testing.B) {
	for _, machine := range []fsm.StateMachine{nothing{}, nothingInBatches{}} {
		_, batches := machine.(fsm.BatchApplier)
		for _, clients := range []int{1, 64, 1024} {
			b.Run(fmt.Sprintf("batches=%t/clients=%d", batches, clients), func(b *testing.B) {
				n, _ := benchGroup(b, 3, true, func(o *node.Options) { o.StateMachine = machine })
				if _, err := n.TransferLeadership(b.Context(), n.Status().ID); err != nil {
					b.Fatal(err)
				}
				cmd := make([]byte, 128)
				var sent atomic.Int64
				var callers sync.WaitGroup
				b.ReportAllocs()
				b.ResetTimer()
				for range clients {
					callers.Go(func() {
						ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
						defer cancel()
						for sent.Add(1) <= int64(b.N) {
							if _, err := n.Apply(ctx, cmd); err != nil {
								b.Error(err)
								return
							}
						}
					})
				}
				callers.Wait()
			})
		}
	}
}
