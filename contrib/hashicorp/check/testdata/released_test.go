package raft

// TestLongReleasedLayerIsNotThrottled adds this file to a released layer, beside that release's group_test.go.

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// orders needs 50 ms for a command. It answers an order with a receipt, and does not wait for that future.
type orders struct {
	*list
	group *testGroup
}

func (s orders) Apply(l *Log) any {
	time.Sleep(50 * time.Millisecond)
	if l.Type == LogCommand && string(l.Data) == "order" {
		s.group.members[0].Apply([]byte("receipt"), 0)
	}
	return s.list.Apply(l)
}

type batchedOrders struct{ orders }

func (s batchedOrders) ApplyBatch(logs []*Log) (results []any) {
	for _, l := range logs {
		results = append(results, s.Apply(l))
	}
	return results
}

func TestFollowUpCommandsDuringABacklog(t *testing.T) {
	for _, isBatching := range []bool{false, true} {
		run(t, ours, func(g *testGroup) {
			g.wrap = func(l *list) FSM {
				if isBatching {
					return batchedOrders{orders{l, g}}
				}
				return orders{l, g}
			}
			a := g.found(1)
			before := len(a.state.all())
			go func() {
				for range 50 {
					a.Apply([]byte("order"), 0)
				}
			}()
			settle()
			require.Len(g, a.state.all(), before+100)
		})
	}
}
