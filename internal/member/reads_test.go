package member

import (
	"errors"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

func TestReadGroups(t *testing.T) {
	var g readGroups
	var calls [6]*Read
	for i := range calls {
		calls[i] = &Read{Until: raft.Index(i)}
	}
	first, second, third := g.add(calls[:2]), g.add(calls[2:3]), g.add(calls[3:])
	got := g.remove(second)
	require.Equal(t, calls[2:3], got)
	g.reuse(got)
	require.Equal(t, calls[:2], g.remove(first))
	fourth := g.add(calls[:1])
	require.Equal(t, calls[3:], g.remove(third))
	require.Equal(t, calls[:1], g.drain())
	require.NotContains(t, []uint64{first, second, third}, fourth)
}

type readCall struct {
	Read
	ready chan error
	gone  bool
}

func (r *readCall) Ready(err error) { r.ready <- err }
func (r *readCall) Abandoned() bool { return r.gone }

func readUntil(i raft.Index) *readCall {
	r := &readCall{ready: make(chan error, 2)}
	r.Read = Read{Caller: r, Until: i}
	return r
}

func TestAppliedIndex(t *testing.T) {
	var a Applied
	a.start(5)
	due, near, far, gone := readUntil(5), readUntil(7), readUntil(9), readUntil(8)
	for _, r := range []*readCall{due, far, gone, near} {
		require.NoError(t, a.Add(&r.Read))
	}
	require.Len(t, due.ready, 1)
	a.Remove(&gone.Read)
	a.Remove(&gone.Read)
	require.Len(t, a.waiting, 2)
	abandoned := readUntil(8)
	abandoned.gone = true
	require.NoError(t, a.Add(&abandoned.Read))
	require.Len(t, a.waiting, 2)
	a.Advance(7)
	require.Len(t, near.ready, 1)
	require.Empty(t, far.ready)
	cause := errors.New("cause")
	a.close(cause)
	require.Equal(t, cause, <-far.ready)
	require.Equal(t, cause, a.Add(&readUntil(100).Read))
	require.Empty(t, gone.ready)
}

// TestAppliedIndexCompletesEveryWaitingRead lets readers race with the applier.
func TestAppliedIndexCompletesEveryWaitingRead(t *testing.T) {
	var a Applied
	a.start(0)
	const last = 20_000
	var readers sync.WaitGroup
	for reader := range 4 {
		readers.Go(func() {
			for i := a.Load(); i < last; i = a.Load() {
				r := readUntil(min(i+raft.Index(reader), last))
				require.NoError(t, a.Add(&r.Read))
				<-r.ready
				require.GreaterOrEqual(t, a.Load(), r.Until)
			}
		})
	}
	for i := range raft.Index(last) {
		a.Advance(i + 1)
	}
	readers.Wait()
}
