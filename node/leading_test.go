package node_test

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// shift is the work that only one member may do: nobody begins it before the context of the one
// before has ended.
type shift struct {
	t      *testing.T
	mu     sync.Mutex
	before context.Context
	term   raft.Term
	count  int
}

func (s *shift) work(ctx context.Context, term raft.Term) error {
	s.mu.Lock()
	if s.before != nil && s.before.Err() == nil {
		s.t.Errorf("two members lead: in terms %d and %d", s.term, term)
	}
	if term < s.term {
		s.t.Errorf("term %d after %d", term, s.term)
	}
	s.before, s.term = ctx, term
	s.count++
	s.mu.Unlock()
	<-ctx.Done()
	return context.Cause(ctx)
}

func (s *shift) begun() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.count
}

func TestLeadershipsNeverOverlap(t *testing.T) {
	slow.Test(t)
	disturbLeaders(t, 200)
}

func TestLongLeadershipsNeverOverlap(t *testing.T) {
	if os.Getenv("JRAFT_LONG") != "1" {
		t.Skip("plays a thousand rounds: set JRAFT_LONG=1")
	}
	disturbLeaders(t, 1000)
}

// disturbLeaders cuts leaders off, hangs their state machines and transfers leadership, in virtual
// time.
func disturbLeaders(t *testing.T, rounds int) {
	synctest.Test(t, func(t *testing.T) {
		var hung sync.Map // of the gates of members whose state machine does not return
		c := newCluster(t, 3, func(o *node.Options) {
			id := o.ID
			o.ElectionTimeout, o.Store = 100*time.Millisecond, &memoryStore{}
			o.Snapshot = node.SnapshotPolicy{Entries: -1, Bytes: -1}
			o.StateMachine = &journal{before: func(raft.Entry) {
				if gate, ok := hung.Load(id); ok {
					<-gate.(chan struct{})
				}
			}}
		})
		ctx, cancel := context.WithCancel(t.Context())
		s := &shift{t: t}
		var all sync.WaitGroup
		for _, n := range c.nodes {
			all.Go(func() {
				for ctx.Err() == nil {
					_ = n.WhileLeading(ctx, s.work)
				}
			})
		}
		c.delayMessages()
		rng := rand.New(rand.NewPCG(1, 2))
		for range rounds {
			lead, err := c.nodes["n1"].WaitLeader(ctx)
			require.NoError(t, err)
			switch rng.IntN(4) {
			case 0: // the others notice at once, and the leader only after a while
				for _, p := range c.peers {
					c.net.Break(lead.Addr, p.Addr)
				}
				synctest.Wait()
				c.net.Partition([]string{lead.Addr})
			case 1:
				c.net.Partition([]string{"n1:1"}, []string{"n2:1"}, []string{"n3:1"})
			case 2:
				gate := make(chan struct{})
				hung.Store(lead.ID, gate)
				c.nodes[lead.ID].Submit(number(1), nil)
				time.Sleep(time.Duration(rng.IntN(1000)) * time.Millisecond)
				hung.Delete(lead.ID)
				close(gate)
			case 3:
				_, _ = c.nodes[lead.ID].TransferLeadership(ctx, "")
			}
			time.Sleep(time.Duration(rng.IntN(400)) * time.Millisecond)
			c.net.Heal()
			time.Sleep(time.Duration(rng.IntN(300)) * time.Millisecond)
		}
		cancel()
		all.Wait()
		require.Greater(t, s.count, rounds/3)
		t.Logf("%d leaderships in %d rounds", s.count, rounds)
		c.stopAll()
	})
}

func TestWhileLeading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(o *node.Options) {
			o.ElectionTimeout, o.Store = time.Second, &memoryStore{}
		})
		lead := c.leader()
		time.Sleep(time.Second)
		require.Zero(t, lead.Status().LeaseLeft, "nobody needs a lease")

		done := errors.New("done")
		err := lead.WhileLeading(t.Context(), func(ctx context.Context, term raft.Term) error {
			require.Equal(t, lead.Status().Term, term)
			require.NoError(t, ctx.Err())
			time.Sleep(10 * time.Second)
			require.NoError(t, ctx.Err(), "as long as it leads")
			return done
		})
		require.Equal(t, done, err, "the function's own error")
		time.Sleep(time.Second)
		require.Zero(t, lead.Status().LeaseLeft)

		// A transfer waits until the work has ended.
		ended := make(chan time.Time, 1)
		started := make(chan struct{})
		go func() {
			_ = lead.WhileLeading(t.Context(), func(ctx context.Context, _ raft.Term) error {
				close(started)
				<-ctx.Done()
				if !errors.Is(context.Cause(ctx), raft.ErrLeadershipLost) {
					t.Error(context.Cause(ctx))
				}
				time.Sleep(200 * time.Millisecond) // it has to clean up
				ended <- time.Now()
				return nil
			})
		}()
		<-started
		_, err = lead.TransferLeadership(t.Context(), "")
		require.NoError(t, err)
		require.False(t, time.Now().Before(<-ended))

		// A follower waits, until its caller does not.
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		err = lead.WhileLeading(ctx, func(context.Context, raft.Term) error { return nil })
		require.ErrorIs(t, err, context.DeadlineExceeded)
		go func() {
			time.Sleep(time.Second)
			_ = lead.Stop(context.Background())
		}()
		err = lead.WhileLeading(t.Context(), func(context.Context, raft.Term) error { return nil })
		require.ErrorIs(t, err, raft.ErrStopped)
		c.stopAll()
	})
}

// hungLog is a handler whose method Enabled blocks while somebody else holds its gate. Unlike Handle, that method runs
// on the member's loop.
type hungLog struct {
	slog.Handler
	gate chan struct{} // capacity 1
}

func (h hungLog) WithAttrs([]slog.Attr) slog.Handler { return h }
func (h hungLog) Enabled(context.Context, slog.Level) bool {
	h.gate <- struct{}{}
	<-h.gate
	return false
}

// TestWorkEndsAlthoughTheMemberHangs: a leader that hangs in its logger is replaced, and must not
// need its loop to notice that.
func TestWorkEndsAlthoughTheMemberHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gates := map[raft.PeerID]chan struct{}{}
		c := newCluster(t, 3, func(o *node.Options) {
			gates[o.ID] = make(chan struct{}, 1)
			o.ElectionTimeout, o.Store = time.Second, &memoryStore{}
			o.Logger = slog.New(hungLog{gate: gates[o.ID]})
		})
		ctx, cancel := context.WithCancel(t.Context())
		s := &shift{t: t}
		var all sync.WaitGroup
		for _, n := range c.nodes {
			all.Go(func() {
				for ctx.Err() == nil {
					_ = n.WhileLeading(ctx, s.work)
				}
			})
		}
		for range 5 {
			time.Sleep(5 * time.Second)
			lead := c.leader()
			synctest.Wait()
			id, count := lead.Status().ID, s.begun()
			gates[id] <- struct{}{}
			go func() { _, _ = lead.TransferLeadership(ctx, "nobody") }() // is logged
			time.Sleep(5 * time.Second)
			require.Greater(t, s.begun(), count, "another member leads")
			<-gates[id]
		}
		cancel()
		all.Wait()
		c.stopAll()
	})
}

// loopWhileLeading calls WhileLeading as the manual advises, and sends the context of each call of the function.
func loopWhileLeading(t *testing.T, n *node.Node) <-chan context.Context {
	work := make(chan context.Context, 100)
	go func() {
		defer close(work)
		var err error
		for err == nil {
			err = n.WhileLeading(t.Context(), func(ctx context.Context, _ raft.Term) error {
				work <- ctx
				<-ctx.Done()
				return nil
			})
		}
	}()
	return work
}

func TestMemberThatIsAddedAgainDoesTheWorkOfALeader(t *testing.T) {
	for name, pick := range map[string]func(*cluster) *node.Node{"leader": (*cluster).leader, "follower": (*cluster).follower} {
		bubble.Run(t, name, func(t *testing.T) {
			c := newMemoryCluster(t, 3, nil)
			c.leader()
			n := pick(c)
			id, work := n.Status().ID, loopWhileLeading(t, n)
			time.Sleep(time.Second)
			c.changed(n, node.Remove(id))
			time.Sleep(time.Minute)
			require.True(t, n.Status().Removed)
			for len(work) > 0 {
				require.Error(t, (<-work).Err())
			}

			c.changed(c.leader(), node.Add(peer(number3(id))))
			_, err := c.leader().TransferLeadership(t.Context(), id)
			require.NoError(t, err)

			ctx, runs := <-work
			require.True(t, runs, "the loop has ended")
			require.NoError(t, ctx.Err())

			c.changed(n, node.Remove(id))
			c.stop(id)
			_, runs = <-work
			require.False(t, runs, "Stop ends the wait")
		})
	}
}
