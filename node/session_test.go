package node_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
)

func newSession(t *testing.T, n *node.Node) *node.Session {
	t.Helper()
	s, err := n.NewSession(within(t, 10*time.Second))
	require.NoError(t, err)
	return s
}

// TestSessionsApplyOnce: members are cut off and restarted, links lose messages, and snapshots
// replace the log. Callers of a session on one member, and clients that turn to another member with
// each attempt, get every command applied, and none twice.
func TestSessionsApplyOnce(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(o *node.Options) {
			o.Snapshot = snapshot.Policy{Entries: 50, TrailingEntries: -1}
		})
		c.setLinks(transport.Link{Drop: 0.02, Duplicate: 0.02, DelayMax: 10 * time.Millisecond})
		const callers, commands = 6, 40
		var mu sync.Mutex // guards c.nodes
		var all sync.WaitGroup
		here := c.nodes["n1"]
		session := newSession(t, here)
		results := make(chan int, 2*callers*commands)
		for i := range callers {
			all.Go(func() {
				for k := range commands {
					cmd := fmt.Sprintf("session %d-%d", i, k)
					r, err := session.Apply(within(t, 60*time.Second), []byte(cmd))
					if err != nil {
						t.Error(err)
						return
					}
					results <- r.Value.(int)
				}
			})
			id := newSession(t, here).ID()
			all.Go(func() {
				for k := range commands {
					cmd := fmt.Sprintf("client %d-%d", i, k)
					for try := 0; ; try++ {
						mu.Lock()
						n := c.nodes[c.peers[(i+try)%3].ID]
						mu.Unlock()
						if n == nil {
							continue
						}
						ctx, cancel := context.WithTimeout(context.Background(), electionTimeout/4)
						r, err := n.Apply(ctx, []byte(cmd), node.Once(id, uint64(k+1)))
						cancel()
						if err == nil {
							results <- r.Value.(int)
							break
						}
						if raft.OutcomeOf(err) == raft.Committed || try > 2000 {
							t.Error(err)
							return
						}
					}
				}
			})
		}
		done := make(chan struct{})
		go func() {
			all.Wait()
			close(done)
		}()
		for i := 0; ; i++ {
			select {
			case <-done:
				require.Positive(t, i, "no member was restarted meanwhile")
			case <-time.After(3 * electionTimeout): // let them get something done
				id := c.peers[1+i%2].ID
				c.net.Partition([]string{c.peers[i%3].Addr})
				mu.Lock()
				n := c.nodes[id]
				delete(c.nodes, id)
				mu.Unlock()
				require.NoError(t, n.Stop(within(t, 10*time.Second)))
				c.net.Heal()
				mu.Lock()
				c.start(id)
				mu.Unlock()
				continue
			}
			break
		}
		close(results)
		seen := map[int]bool{}
		for r := range results {
			require.False(t, seen[r], "two commands have the result %d", r)
			seen[r] = true
		}
		require.Len(t, seen, 2*callers*commands)
		require.Len(t, c.converge(), 2*callers*commands)
		require.Len(t, c.machine["n1"].counts(), 2*callers*commands)
	})
}

func TestSessionErrors(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newMemoryCluster(t, 1, nil)
		n := c.leader()
		ctx := within(t, 10*time.Second)
		s := newSession(t, n)
		first, err := s.Apply(ctx, []byte("a"))
		require.NoError(t, err)

		again, err := n.Apply(ctx, []byte("a"), node.Once(s.ID(), 1))
		require.NoError(t, err)
		require.Equal(t, first, again)
		submitted := make(chan node.Result, 1)
		n.Submit([]byte("a"), func(r node.Result, err error) { submitted <- r }, node.Once(s.ID(), 1))
		require.Equal(t, first, <-submitted)
		_, err = n.Apply(ctx, []byte("b"), node.Once(s.ID(), 1))
		refused(t, err, raft.ErrSessionExpired, raft.NotAppended)
		require.ErrorContains(t, err, "command 1 of the session was sent before with different data")
		_, err = n.Apply(ctx, []byte("b"), node.Once(s.ID(), 0))
		require.ErrorContains(t, err, "numbered from 1")
		_, err = n.Apply(ctx, []byte("b"), node.Once("guessed", 1))
		refused(t, err, raft.ErrSessionExpired, raft.NotAppended)
		_, err = n.Apply(ctx, []byte("b"), node.Once("guessed-guessed-", 1))
		refused(t, err, raft.ErrSessionExpired, raft.Unknown)
		_, err = s.Apply(ctx, make([]byte, 4<<20))
		refused(t, err, raft.ErrTooLarge, raft.NotAppended)
		ended, cancel := context.WithCancel(ctx)
		cancel()
		_, err = s.Apply(ended, []byte("b"))
		refused(t, err, context.Canceled, raft.NotAppended)

		other := newSession(t, n)
		require.NotEqual(t, s.ID(), other.ID())
		_, err = n.Apply(ctx, nil, node.Once(other.ID(), 1))
		require.NoError(t, err)
		require.NoError(t, s.Close(ctx))
		require.NoError(t, s.Close(ctx))
		_, err = s.Apply(ctx, []byte("b"))
		refused(t, err, raft.ErrSessionExpired, raft.NotAppended)
		_, err = n.Apply(ctx, []byte("a"), node.Once(s.ID(), 1))
		refused(t, err, raft.ErrSessionExpired, raft.Unknown)

		c.stop("n1")
		_, err = other.Apply(ctx, []byte("b"))
		refused(t, err, raft.ErrStopped, raft.NotAppended)
		require.Equal(t, []string{"a", ""}, c.machine["n1"].all())
	})
}

// TestSessionWaitsForRoom: calls beyond the limit for pending commands are not refused, as those of
// Apply are, but wait.
func TestSessionWaitsForRoom(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(o *node.Options) {
			calm(o)
			o.MaxCommandBytes, o.MaxPendingBytes = 1000, 1000
		})
		s := newSession(t, c.follower())
		var callers sync.WaitGroup
		for i := range 50 {
			callers.Go(func() {
				if _, err := s.Apply(within(t, 30*time.Second), fmt.Append(make([]byte, 500), i)); err != nil {
					t.Error(err)
				}
			})
		}
		callers.Wait()
		require.Len(t, c.converge(), 50)
	})
}
