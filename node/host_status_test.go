package node

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

// crowd makes routine updates of statuses wait as they do among thousands of busy groups.
func (b *box) crowd() {
	go func() {
		for {
			b.publishAt.Store(int64(time.Since(b.epoch) + time.Hour))
			select {
			case <-time.After(publishInterval):
			case <-b.done:
				return
			}
		}
	}()
}

func TestHostReadsTheLogWithoutWaitingForAStatus(t *testing.T) {
	inRack(t, 3, func(t *testing.T, r *rack) {
		r.found("g")
		time.Sleep(10 * time.Second)
		for _, b := range r.boxes {
			b.crowd()
			time.Sleep(time.Second)
			n := b.node("g")
			result, err := n.Apply(t.Context(), []byte("x"))
			require.NoError(t, err)
			var read []raft.Index
			for e, err := range n.ReadLog(r.within(5*publishInterval), result.Index) {
				require.NoError(t, err)
				read = append(read, e.Index)
			}
			require.Equal(t, []raft.Index{result.Index}, read)
			require.GreaterOrEqual(t, n.Status().Durable, result.Index)
		}
	})
}

func TestSleepingMembersTurnsEndWhileStatusesWait(t *testing.T) {
	inRack(t, 1, func(t *testing.T, r *rack) {
		b := r.boxes[0]
		b.crowd()
		b.add(r.found("g")...)
		time.Sleep(15 * time.Second)
		served := b.engine.Stats().Served
		time.Sleep(10 * time.Second)
		require.Equal(t, served, b.engine.Stats().Served)
		require.True(t, b.node("g").Status().Sleeping)
	})
}
