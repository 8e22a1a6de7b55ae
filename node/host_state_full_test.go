package node

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

// lastIndex is a durable state machine that stores and returns the index of each command, unless its disk is full.
type lastIndex struct {
	fsm.StateMachine
	last atomic.Uint64
	full atomic.Bool
}

func (m *lastIndex) Applied() (raft.Index, error) { return raft.Index(m.last.Load()), nil }

func (m *lastIndex) ApplyBatch(b *fsm.Batch) error {
	if m.full.Load() {
		return raft.ErrDiskFull
	}
	for i, e := range b.Entries {
		m.last.Store(uint64(e.Index))
		b.SetResult(i, uint64(e.Index))
	}
	return nil
}

func TestHostedDatabaseWaitsForRoomAndKeepsItsResults(t *testing.T) {
	slow.Test(t)
	inRack(t, 3, func(t *testing.T, r *rack) {
		var machines [3]lastIndex
		start := func(i int) *Node {
			o := r.member("db", BootstrapIfEmpty)
			o.StateMachine = &machines[i]
			n, err := r.boxes[i].Start(o)
			require.NoError(t, err)
			return n
		}
		n, _, _ := start(0), start(1), start(2)
		ctx := r.within(10 * time.Minute)
		session, err := n.NewSession(ctx)
		require.NoError(t, err)
		machines[0].full.Store(true)
		machines[1].full.Store(true)
		first, err := r.boxes[2].node("db").Apply(ctx, []byte("row"), Once(session.ID(), 1))
		require.NoError(t, err)
		time.Sleep(time.Minute)
		require.ErrorIs(t, r.boxes[2].try("db", []byte("row")), raft.ErrDiskFull)
		r.boxes[0].add(r.found("other")...)

		machines[0].full.Store(false)
		time.Sleep(10 * time.Second)
		require.NoError(t, r.boxes[0].try("db", []byte("row")))
		require.NoError(t, n.Stop(ctx))
		again, err := start(0).Apply(ctx, []byte("row"), Once(session.ID(), 1))
		require.NoError(t, err)
		require.Equal(t, first, again)
	})
}
