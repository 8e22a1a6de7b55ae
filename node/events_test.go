package node_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// watch reads the events of a member in a goroutine of its own. The channel is closed when the loop
// has ended.
func watch(ctx context.Context, n *node.Node) <-chan node.Event {
	events := make(chan node.Event)
	go func() {
		defer close(events)
		for e := range n.Events(ctx) {
			events <- e
		}
	}()
	return events
}

// awaitEvent returns the next event of that kind, and skips others.
func awaitEvent(t *testing.T, events <-chan node.Event, kind node.EventKind) node.Event {
	t.Helper()
	late := time.After(15 * time.Second)
	for {
		select {
		case e, ok := <-events:
			require.True(t, ok, "the events ended before %q", kind)
			if e.Kind == kind {
				return e
			}
		case <-late:
			require.FailNow(t, "no event", "%s", kind)
		}
	}
}

func TestEvents(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, calm)
		lead := c.leader()
		id := lead.Status().ID
		events, others := watch(context.Background(), lead), watch(context.Background(), lead)
		first := <-events
		require.Equal(t, node.EventInitial, first.Kind)
		require.Equal(t, node.Leader, first.Status.Role)
		require.Equal(t, node.EventInitial, (<-others).Kind)

		// When a follower can't be reached, and then can be.
		far := c.follower().Status().ID
		c.net.Partition([]string{string(far) + ":1"})
		require.Equal(t, far, awaitEvent(t, events, node.EventPeerLost).Peer)
		c.net.Heal()
		require.Equal(t, far, awaitEvent(t, events, node.EventPeerFound).Peer)

		// When a snapshot is taken.
		_, err := lead.Apply(within(t, 10*time.Second), []byte("x"))
		require.NoError(t, err)
		meta, err := lead.Snapshot(within(t, 10*time.Second))
		require.NoError(t, err)
		require.Equal(t, meta.Last, awaitEvent(t, events, node.EventSnapshot).Status.Snapshot.Last)

		// When the leader leaves the group, and is added again.
		conf := c.changed(lead, node.Remove(id))
		e := awaitEvent(t, events, node.EventConfiguration)
		require.True(t, e.Status.Configuration.SameMembers(&conf), "%v", e)
		require.True(t, awaitEvent(t, events, node.EventRemoved).Status.Removed)
		e = awaitEvent(t, events, node.EventLeadership)
		require.NotEqual(t, node.Leader, e.Status.Role)
		conf = c.changed(c.leader(), node.Add(peer(number3(id))))
		e = awaitEvent(t, events, node.EventConfiguration)
		require.True(t, e.Status.Configuration.SameMembers(&conf), "%v", e)

		// When it stops, every reader gets the last event, and its loop ends.
		stopped := make(chan error, 1)
		go func() { stopped <- lead.Stop(within(t, 10*time.Second)) }()
		awaitEvent(t, events, node.EventStopped)
		_, more := <-events
		require.False(t, more)
		awaitEvent(t, others, node.EventStopped)
		require.NoError(t, <-stopped)
		var late []node.EventKind
		for e := range lead.Events(context.Background()) {
			late = append(late, e.Kind)
		}
		require.Equal(t, []node.EventKind{node.EventStopped}, late)
	})
}

// TestSlowReaderLosesOldEvents: a reader does not return from its first event while a hundred
// others happen. The member is not delayed, and the reader learns how many it has lost.
func TestSlowReaderLosesOldEvents(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, calm)
		n := c.leader()
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		const changes = 100
		var (
			last                          raft.Configuration
			seen, configurations, dropped int
			second                        node.Event
		)
		for e := range n.Events(ctx) {
			seen++
			if seen == 1 {
				for i := range changes {
					last = c.changed(n, node.SetPriority("n1", i+1))
				}
				continue
			}
			if seen == 2 {
				second = e
			}
			dropped += e.Dropped
			if e.Kind == node.EventConfiguration {
				configurations++
			}
			if e.Status.Configuration.Index == last.Index {
				cancel() // ends the loop
			}
		}
		require.Positive(t, second.Dropped)
		require.Equal(t, second.Dropped, dropped, "no others are lost")
		require.GreaterOrEqual(t, configurations+dropped, changes)
		require.Less(t, configurations, changes)
	})
}

// TestEventsOfAFailure: the last event has the reason.
func TestEventsOfAFailure(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newMemoryCluster(t, 1, func(o *node.Options) {
			o.StateMachine = &journal{before: func(raft.Entry) { panic("poisoned") }}
		})
		n := c.leader()
		events := watch(context.Background(), n)
		n.Submit([]byte("x"), nil)
		e := awaitEvent(t, events, node.EventFailed)
		require.ErrorContains(t, e.Status.Fault, "poisoned")
		require.ErrorContains(t, errors.New(e.String()), "poisoned")
		_, more := <-events
		require.False(t, more)
	})
}

// TestEventsEndWithTheContext: also while nothing happens.
func TestEventsEndWithTheContext(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newMemoryCluster(t, 1, func(o *node.Options) { o.Peers = nil })
		ctx, cancel := context.WithCancel(context.Background())
		events := watch(ctx, c.nodes["n1"])
		require.Equal(t, node.EventInitial, (<-events).Kind)
		cancel()
		_, more := <-events
		require.False(t, more)
		for range c.nodes["n1"].Events(ctx) {
			t.Error("ctx has ended")
		}
	})
}

func TestPeerEventsPairUpAcrossTune(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, calm)
		lead := c.leader()
		far, first := c.follower().Status().ID, lead.Tuning()
		events := watch(t.Context(), lead)
		<-events
		patient := first
		patient.ElectionTimeout = time.Hour
		patient.HeartbeatInterval = 100 * time.Millisecond

		c.net.Partition([]string{string(far) + ":1"})
		awaitEvent(t, events, node.EventPeerLost)
		require.NoError(t, lead.Tune(patient))
		time.Sleep(5 * time.Second)
		select {
		case e := <-events:
			require.FailNow(t, "an event while the peer is still silent", "%v", e.Kind)
		default:
		}
		c.net.Heal()
		require.Equal(t, far, awaitEvent(t, events, node.EventPeerFound).Peer)
	})
}
