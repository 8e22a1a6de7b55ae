package node

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/transport"
)

// fewCalls allows one call at a time. A real transport allows a few dozen, but a real Host has thousands of groups.
type fewCalls struct {
	transport.Transport
	isOn *atomic.Bool
	room chan struct{}
}

func (f fewCalls) Call(ctx context.Context, addr string, r *transport.Request) ([]byte, error) {
	if f.isOn.Load() {
		f.room <- struct{}{}
		defer func() { <-f.room }()
	}
	return f.Transport.Call(ctx, addr, r)
}

func TestGroupsOfAHostAnswerTheirFollowersSideBySide(t *testing.T) {
	slow.Test(t)
	const rows, roundTrip = 100, 60 * time.Millisecond
	var isLimited atomic.Bool
	inRack(t, 3, func(t *testing.T, r *rack) {
		groups := r.found(numberedGroups(20)...)
		old, far := r.boxes[0], r.boxes[2]
		for _, g := range groups {
			_, err := old.node(g).TransferLeadership(r.within(time.Minute), old.ID())
			require.NoError(t, err)
		}
		for _, from := range r.peers {
			for _, to := range r.peers {
				delay := time.Millisecond
				if from.ID == far.ID() || to.ID == far.ID() {
					delay = roundTrip / 2
				}
				r.net.SetLink(from.Addr, to.Addr, transport.Link{DelayMin: delay, DelayMax: delay})
			}
		}
		time.Sleep(3 * time.Second)
		var imports sync.WaitGroup
		var failed atomic.Int64
		for _, g := range groups {
			n := far.node(g)
			imports.Go(func() {
				for range rows {
					imports.Add(1)
					n.SubmitWait(t.Context(), []byte("row"), func(_ Result, err error) {
						if err != nil {
							failed.Add(1)
						}
						imports.Done()
					})
					time.Sleep(5 * time.Millisecond)
				}
			})
		}
		time.Sleep(250 * time.Millisecond)
		isLimited.Store(true)
		begun := time.Now()

		require.NoError(t, old.Stop(r.within(time.Minute)))

		took := time.Since(begun)
		imports.Wait()
		require.Zero(t, failed.Load())
		require.Less(t, took, 5*roundTrip)
		far.expect(rows, groups...)
	}, func(b *box) { b.options.Transport = fewCalls{b.options.Transport, &isLimited, make(chan struct{}, 1)} })
}
