package node

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

func TestHostReadsTheLogWithoutWaitingForAStatus(t *testing.T) {
	inRack(t, 3, func(t *testing.T, r *rack) {
		r.found("g")
		time.Sleep(10 * time.Second)
		for _, b := range r.boxes {
			time.Sleep(time.Second)
			n := b.node("g")
			result, err := n.Apply(t.Context(), []byte("x"))
			require.NoError(t, err)
			var read []raft.Index
			for e, err := range n.ReadLog(r.within(50*time.Millisecond), result.Index) {
				require.NoError(t, err)
				read = append(read, e.Index)
			}
			require.Equal(t, []raft.Index{result.Index}, read)
			require.GreaterOrEqual(t, n.Status().Durable, result.Index)
		}
	})
}

func TestSleepingMembersTurnsEnd(t *testing.T) {
	inRack(t, 1, func(t *testing.T, r *rack) {
		b := r.boxes[0]
		b.add(r.found("g")...)
		time.Sleep(15 * time.Second)
		served := b.runtime.Engine().Stats().Served
		time.Sleep(10 * time.Second)
		require.Equal(t, served, b.runtime.Engine().Stats().Served)
		require.True(t, b.node("g").Status().Sleeping)
	})
}
