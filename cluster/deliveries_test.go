package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// billing is a cluster with the group acme, whose every command is an event for a slow receiver.
type billing struct {
	*rig
	bill *typed.CommandOf[struct{}, int]
	down atomic.Bool
	// delivered is the number of the last event that the receiver has taken.
	delivered atomic.Int64
}

func addBill(app *typed.App[tally]) *typed.CommandOf[struct{}, int] {
	return typed.Command(app, "bill", func(s *tally, e raft.Entry, _ struct{}) (int, error) {
		s.Sum++
		s.Rings.Append(e, "", s.Sum)
		return s.Sum, nil
	})
}

func addInvoices(app *typed.App[tally]) *typed.FeedOf[int] {
	return typed.Feed(app, "invoices", func(s *tally) *typed.Log[int] { return &s.Rings })
}

func newBilling(t *testing.T) *billing {
	b, app := &billing{rig: newRig(t, 0)}, typed.New[tally]()
	b.bill = addBill(app)
	addInvoices(app).Deliver("billing", func(_ context.Context, _ string, events []typed.Event[int]) error {
		time.Sleep(100 * time.Millisecond)
		if b.down.Load() {
			return errors.New("the receiver is down")
		}
		b.delivered.Store(int64(events[len(events)-1].Value))
		return nil
	})
	b.startWithAcme(app)
	return b
}

// startWithAcme starts three processes, and creates the group acme.
func (r *rig) startWithAcme(app *typed.App[tally]) {
	r.app = app
	for i := range 3 {
		r.start(raft.PeerID(fmt.Sprint("n", i+1)))
	}
	r.eventually("all have joined", func() bool { return len(r.state("n1").Processes()) == 3 })
	require.NoError(r.t, r.up["n1"].Create(r.minute(), "acme"))
}

// breakAcme stops all replicas of the group acme, and keeps the cluster from repairing it.
func (r *rig) breakAcme() {
	require.NoError(r.t, operated{r.up["n1"]}.Pause(r.minute(), true))
	for _, c := range r.up {
		if n, runs := c.host.Group(c.dir.group("acme").ID); runs {
			require.NoError(r.t, n.Stop(r.minute()))
		}
	}
}

func (b *billing) write() (int, error) {
	return b.bill.Do(b.minute(), b.up["n1"].Group("acme"), struct{}{})
}

func TestDeleteWaitsForDeliveriesOrRefuses(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		b := newBilling(t)
		b.down.Store(true)
		_, err := b.write()
		require.NoError(t, err)

		err = b.up["n2"].Delete(b.within(5*time.Second), "acme")
		require.ErrorIs(t, err, typed.ErrUndelivered)
		require.ErrorContains(t, err, "1 events wait; repair the receiver, or delete the group with its events by Cluster.Discard")
		require.Equal(t, raft.NotAppended, raft.OutcomeOf(err))
		_, err = b.write()
		require.NoError(t, err, "the group continues")

		time.AfterFunc(5*time.Second, func() { b.down.Store(false) })
		require.NoError(t, b.up["n2"].Delete(b.minute(), "acme"))
		require.EqualValues(t, 2, b.delivered.Load())
		_, err = b.write()
		require.ErrorIs(t, err, ErrNoGroup)
	})
}

func TestDeleteOnAProcessWithoutTheDeliveryWaitsForIt(t *testing.T) {
	slow.Test(t)
	for name, hasFeed := range map[string]bool{"with the feed": true, "without the feed": false} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				b, earlier := newBilling(t), typed.New[tally]()
				b.down.Store(true)
				_, err := b.write()
				require.NoError(t, err)
				addBill(earlier)
				if hasFeed {
					addInvoices(earlier)
				}
				b.app = earlier
				caller := b.start("n4")
				b.eventually("n4 has joined", func() bool { return len(b.state("n4").Processes()) == 4 })

				require.ErrorIs(t, caller.Delete(b.within(5*time.Second), "acme"), typed.ErrUndelivered)

				b.down.Store(false)
				require.NoError(t, caller.Delete(b.minute(), "acme"))
				require.EqualValues(t, 1, b.delivered.Load())
			})
		})
	}
}

func TestEventsOfARemovedDeliveryAreOnlyDiscarded(t *testing.T) {
	slow.Test(t)
	for name, hasFeed := range map[string]bool{"with the feed": true, "without the feed": false} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				b, later := newBilling(t), typed.New[tally]()
				b.down.Store(true)
				_, err := b.write()
				require.NoError(t, err)
				time.Sleep(time.Second) // the leader records the delivery
				b.bill = addBill(later)
				if hasFeed {
					addInvoices(later)
				}
				b.app = later
				ids := []raft.PeerID{"n1", "n2", "n3"}
				for _, id := range ids {
					n, _ := b.up[id].host.Group(b.up[id].dir.group("acme").ID)
					_, err := n.Snapshot(b.minute()) // a program without the feed can't replay its receipts
					require.NoError(t, err)
				}
				for _, id := range ids {
					b.stop(id)
				}
				for _, id := range ids {
					b.start(id)
				}
				_, err = b.write()
				require.NoError(t, err)

				err = b.up["n1"].Delete(b.within(10*time.Second), "acme")
				require.ErrorIs(t, err, typed.ErrUndelivered)
				require.ErrorContains(t, err, `2 of them for the deliveries ["billing"]`)
				require.ErrorContains(t, err, "if they were removed on purpose, delete the group with its events by Cluster.Discard")
				require.NoError(t, b.up["n1"].Discard(b.minute(), "acme"))
			})
		})
	}
}

func TestDeleteUnderLoadLosesNoAcknowledgedEvent(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		b := newBilling(t)
		var writer sync.WaitGroup
		var acknowledged int
		ctx, group := b.minute(), b.up["n1"].Group("acme")
		writer.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
				n, err := b.bill.Do(ctx, group, struct{}{})
				acknowledged = max(acknowledged, n)
				if errors.Is(err, ErrNoGroup) {
					return
				}
			}
		})
		time.Sleep(time.Second)
		require.NoError(t, b.up["n3"].Delete(b.minute(), "acme"))
		writer.Wait()
		require.Greater(t, acknowledged, 10)
		require.EqualValues(t, acknowledged, b.delivered.Load())
	})
}

func TestBrokenGroupOfAProgramWithoutDeliveriesIsDeleted(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r, app := newRig(t, 0), typed.New[tally]()
		addInvoices(app)
		r.startWithAcme(app)
		r.breakAcme()
		require.NoError(t, r.up["n1"].Delete(r.within(30*time.Second), "acme"))
	})
}

func TestGroupWithUnknownBacklogCanOnlyBeDiscarded(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		b := newBilling(t)
		b.breakAcme()
		err := b.up["n1"].Delete(b.within(5*time.Second), "acme")
		require.ErrorIs(t, err, typed.ErrUndelivered)
		require.ErrorContains(t, err, "the group does not answer")

		b.app = typed.New[tally]()
		withoutFeed := b.start("n4")
		b.awaitRegistered("n4")
		require.ErrorIs(t, withoutFeed.Delete(b.within(5*time.Second), "acme"), typed.ErrUndelivered)

		require.NoError(t, b.up["n1"].Discard(b.minute(), "acme"))
		_, err = b.write()
		require.ErrorIs(t, err, ErrNoGroup)
	})
}
