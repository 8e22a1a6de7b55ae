package node_test

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
)

var pipelineSeeds = flag.Uint64("pipeline-seeds", 6, "how many seeds TestPipelinesUnderFaults plays")

// pipeline submits numbered commands, and records their callbacks.
type pipeline struct {
	t       *testing.T
	session *node.Session
	name    string
	sent    int
	pending sync.WaitGroup
	// errs has no lock, because the callbacks come one at a time.
	errs []error
}

func newPipeline(t *testing.T, n *node.Node, name string) *pipeline {
	session, err := n.NewSession(within(t, time.Minute))
	require.NoError(t, err)
	return &pipeline{t: t, session: session, name: name}
}

func (p *pipeline) submit(ctx context.Context, count int, opts ...node.ApplyOption) {
	for range count {
		i := p.sent
		p.sent++
		p.pending.Add(1)
		p.session.Submit(ctx, []byte(p.name+strconv.Itoa(i)), func(_ node.Result, err error) {
			if len(p.errs) != i {
				p.t.Errorf("callback %d is that of command %d", len(p.errs), i)
			}
			p.errs = append(p.errs, err)
			p.pending.Done()
		}, opts...)
	}
}

// check waits for all callbacks, and compares them with the applied commands. It returns how many of those are the pipeline's.
func (p *pipeline) check(c *cluster) (applied int) {
	p.t.Helper()
	p.pending.Wait()
	for _, command := range c.converge() {
		if strings.HasPrefix(command, p.name) {
			require.Equal(p.t, p.name+strconv.Itoa(applied), command, "the applied commands are no prefix")
			applied++
		}
	}
	for i, err := range p.errs {
		if err == nil || raft.OutcomeOf(err) != raft.Unknown {
			require.Equal(p.t, i < applied, err == nil || raft.OutcomeOf(err) == raft.Committed, "command %d of %d applied ones: %v", i, applied, err)
		}
	}
	return applied
}

func TestPipelineHasNoGap(t *testing.T) {
	t.Parallel()
	faults := map[string]func(c *cluster, leader raft.PeerID){
		"crash": func(c *cluster, leader raft.PeerID) { c.net.Partition([]string{string(leader) + ":1"}) },
		"transfer": func(c *cluster, leader raft.PeerID) {
			_, err := c.nodes[leader].TransferLeadership(within(c.t, time.Minute), "")
			require.NoError(c.t, err)
		},
		"removal": func(c *cluster, leader raft.PeerID) {
			_, err := c.nodes[leader].ChangePeers(within(c.t, time.Minute), node.Remove(leader))
			require.NoError(c.t, err)
			c.stop(leader)
		},
	}
	for name, fault := range faults {
		for _, onLeader := range []bool{false, true} {
			if onLeader && name == "removal" {
				continue
			}
			bubble.Run(t, fmt.Sprint(name, ",on the leader=", onLeader), func(t *testing.T) {
				c := newMemoryCluster(t, 3, nil)
				c.setLinks(lan)
				leader, n := c.leader().Status().ID, c.follower()
				if onLeader {
					n = c.nodes[leader]
				}
				p, ctx := newPipeline(t, n, "a"), within(t, time.Minute)
				var sender sync.WaitGroup
				sender.Go(func() {
					for range 400 {
						p.submit(ctx, 1)
						time.Sleep(2 * time.Millisecond)
					}
				})
				time.Sleep(50300 * time.Microsecond)
				fault(c, leader)
				time.Sleep(10 * electionTimeout)
				c.net.Heal()
				sender.Wait()

				require.Equal(t, 400, p.check(c))
				require.Equal(t, make([]error, 400), p.errs)
				for cause, count := range n.Metrics().FailedCommands {
					require.Zero(t, count, "%s: an attempt that is sent again is no failed command", cause)
				}
			})
		}
	}
}

// Each member runs one pipeline after another, with little room. Links lose messages, members are cut off, leadership moves, and
// snapshots replace the log. Some pipelines run out of time, and the sessions of some are ended.
func TestPipelinesUnderFaults(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	for seed := range *pipelineSeeds {
		bubble.Run(t, fmt.Sprint("seed=", seed), func(t *testing.T) {
			c := newMemoryCluster(t, 3, func(o *node.Options) {
				o.Snapshot = snapshot.Policy{Entries: 200, TrailingEntries: -1}
				o.MaxCommandBytes, o.MaxPendingBytes = 1024, 4096<<(seed%3*4)
			})
			c.setLinks(transport.Link{Drop: 0.01, Duplicate: 0.01, DelayMin: time.Millisecond, DelayMax: 5 * time.Millisecond})
			var all [3][4]*pipeline
			var senders sync.WaitGroup
			for i, peer := range c.peers {
				n, chance := c.nodes[peer.ID], rand.New(rand.NewPCG(seed, uint64(i)))
				senders.Go(func() {
					for round := range all[i] {
						p, ctx := newPipeline(t, n, fmt.Sprint(i, round, "/")), within(t, time.Hour)
						if round == 1 {
							ctx = within(t, time.Duration(chance.Int64N(int64(2*electionTimeout))))
						}
						for burst := range 10 {
							p.submit(ctx, 1+chance.IntN(60))
							time.Sleep(time.Duration(chance.Int64N(int64(electionTimeout / 2))))
							if round == 2 && burst == 5 {
								senders.Go(func() { _ = n.EndSession(ctx, p.session.ID()) })
							}
						}
						p.pending.Wait()
						all[i][round] = p
					}
				})
			}
			chance := rand.New(rand.NewPCG(seed, 3))
			for range 8 {
				time.Sleep(time.Duration(chance.Int64N(int64(2 * electionTimeout))))
				if peer := c.peers[chance.IntN(3)]; chance.IntN(3) == 0 {
					_, _ = c.nodes[peer.ID].TransferLeadership(within(t, electionTimeout), peer.ID)
				} else {
					c.net.Partition([]string{peer.Addr})
					time.Sleep(time.Duration(chance.Int64N(int64(3 * electionTimeout))))
					c.net.Heal()
				}
			}
			senders.Wait()
			c.setLinks(transport.Link{})
			// If a link has lost a request for a chunk of a snapshot, that member waits longer than converge does.
			for _, n := range c.nodes {
				_, err := n.Read(within(t, 2*transport.MaxCallTime))
				require.NoError(t, err)
			}
			for _, rounds := range all {
				for round, p := range rounds {
					if applied := p.check(c); round == 0 || round == 3 {
						require.Equal(t, p.sent, applied, "pipeline %s: %v", p.name, p.errs[min(applied, p.sent-1)])
					}
				}
			}
		})
	}
}

func TestPipelineEndsAtItsFirstFailure(t *testing.T) {
	t.Parallel()
	type failure struct {
		is   error
		fail func(c *cluster, n *node.Node, p *pipeline)
	}
	for name, f := range map[string]failure{
		"a refusal within the term": {raft.ErrVersion, func(c *cluster, _ *node.Node, p *pipeline) {
			p.submit(c.t.Context(), 1, node.NeedsVersion(7))
		}},
		"an ended context": {context.DeadlineExceeded, func(c *cluster, _ *node.Node, p *pipeline) { p.submit(within(c.t, 0), 1) }},
		"an expired session": {raft.ErrSessionExpired, func(c *cluster, n *node.Node, p *pipeline) {
			p.pending.Wait()
			require.NoError(c.t, n.EndSession(c.t.Context(), p.session.ID()))
		}},
		"a closed session": {raft.ErrSessionExpired, func(c *cluster, _ *node.Node, p *pipeline) {
			require.NoError(c.t, p.session.Close(c.t.Context()))
			require.Len(c.t, p.errs, 10, "Close waits for the callbacks")
		}},
		"a stopped member": {raft.ErrStopped, func(c *cluster, n *node.Node, p *pipeline) {
			p.pending.Wait()
			c.stop(n.Status().ID)
		}},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			c := newMemoryCluster(t, 3, nil)
			c.setLinks(lan)
			n := c.follower()
			p := newPipeline(t, n, "a")
			p.submit(t.Context(), 10)
			f.fail(c, n, p)
			p.submit(t.Context(), 3000)

			require.Equal(t, 10, p.check(c))
			for _, err := range p.errs[10:] {
				refused(t, err, f.is, raft.NotAppended)
			}
			_, err := p.session.Apply(t.Context(), []byte("a"))
			refused(t, err, f.is, raft.NotAppended)
		})
	}
}

func TestPipelineWithoutAQuorumEndsWithItsContext(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newMemoryCluster(t, 3, nil)
		n := c.leader()
		p := newPipeline(t, n, "a")
		p.submit(t.Context(), 2)
		p.pending.Wait()
		c.net.Partition([]string{string(n.Status().ID) + ":1"})
		began := time.Now()

		p.submit(within(t, electionTimeout/10), 3000)
		p.pending.Wait()

		require.Equal(t, electionTimeout/10, time.Since(began))
		refused(t, p.errs[2], context.DeadlineExceeded, raft.Unknown)
		refused(t, p.errs[2+1024], context.DeadlineExceeded, raft.NotAppended) // it has had no place in the window
		c.net.Heal()
		p.check(c)
	})
}

// The pipeline is wide after its first commands. All of its window is applied, while its member is cut off from the answers.
func TestWidePipelineGetsEachResultAfterAFault(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newMemoryCluster(t, 3, nil)
		c.setLinks(lan)
		leader, n := c.leader().Status().ID, c.follower()
		p, ctx := newPipeline(t, n, "a"), within(t, time.Hour)
		p.submit(ctx, 10_000)
		p.pending.Wait()
		c.net.SetLink(string(leader)+":1", string(n.Status().ID)+":1", transport.Link{Drop: 1})
		began := time.Now()

		p.submit(ctx, 16_384)
		require.Equal(t, began, time.Now(), "no command has waited for room")
		time.Sleep(3 * electionTimeout)
		c.net.Partition([]string{string(leader) + ":1"})
		p.submit(ctx, 100)
		p.pending.Wait()

		c.net.Heal()
		c.setLinks(transport.Link{})
		require.Equal(t, p.sent, p.check(c))
		require.NoError(t, errors.Join(p.errs...))
	})
}

// A small command shares a buffer with its attempts, and a large one becomes an entry. The sizes cross the limit between the two.
func TestPipelineResendsCommandsOfEachSizeUnchanged(t *testing.T) {
	t.Parallel()
	for _, onLeader := range []bool{false, true} {
		bubble.Run(t, fmt.Sprint("on the leader=", onLeader), func(t *testing.T) {
			c := newMemoryCluster(t, 3, nil)
			c.setLinks(lan)
			leader, n := c.leader().Status().ID, c.follower()
			if onLeader {
				n = c.nodes[leader]
			}
			ctx := within(t, time.Hour)
			session, err := n.NewSession(ctx)
			require.NoError(t, err)
			var want []string
			submitEachSize := func() {
				for size := 850; size < 1100; size++ {
					command := fmt.Appendf(nil, "%-*d", size, len(want))
					want = append(want, string(command))
					session.Submit(ctx, command, func(_ node.Result, err error) {
						if err != nil {
							t.Error(err)
						}
					})
					clear(command)
				}
			}

			submitEachSize()
			_, err = session.Apply(ctx, []byte("ready")) // so that the next commands don't wait behind the pipeline's first
			require.NoError(t, err)
			want = append(want, "ready")
			c.net.Partition([]string{string(leader) + ":1"})
			time.AfterFunc(10*electionTimeout, c.net.Heal)
			submitEachSize()
			submitEachSize()
			require.NoError(t, session.Close(ctx))

			require.Equal(t, want, c.converge())
		})
	}
}

func TestCloseEndsTheSessionAfterItsContext(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newMemoryCluster(t, 3, nil).follower()
		s := newSession(t, n)

		require.ErrorIs(t, s.Close(within(t, 0)), context.DeadlineExceeded)
		time.Sleep(electionTimeout)

		_, err := n.Apply(t.Context(), []byte("a"), node.Once(s.ID(), 1))
		require.ErrorIs(t, err, raft.ErrSessionExpired)
	})
}

func TestCallbackThatCallsItsSessionWaitsOnlyUntilItsDeadline(t *testing.T) {
	t.Parallel()
	for name, call := range map[string]func(context.Context, *node.Session){
		"Apply": func(ctx context.Context, s *node.Session) { _, _ = s.Apply(ctx, []byte("b")) },
		"Submit": func(ctx context.Context, s *node.Session) {
			for range 2000 {
				s.Submit(ctx, []byte("b"), nil)
			}
		},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			n := newMemoryCluster(t, 3, nil).follower()
			s, returned := newSession(t, n), make(chan struct{})
			s.Submit(t.Context(), []byte("first"), nil)
			s.Submit(t.Context(), []byte("a"), func(node.Result, error) {
				call(within(t, electionTimeout), s)
				close(returned)
			})

			select {
			case <-returned:
			case <-time.After(2 * electionTimeout):
				t.Fatal("the callback hangs")
			}
			_, err := n.Apply(within(t, time.Minute), []byte("c"))
			require.NoError(t, err)
		})
	}
}

func TestRestoreEndsAPipelineWhoseCommandsItUndoes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newMemoryCluster(t, 3, nil)
		n, ctx := c.leader(), within(t, time.Minute)
		undone, intact := newPipeline(t, n, "a"), newPipeline(t, n, "b")
		for _, p := range []*pipeline{undone, intact} {
			p.submit(ctx, 5)
			p.pending.Wait()
		}
		var backup bytes.Buffer
		_, err := n.Backup(ctx, &backup)
		require.NoError(t, err)
		undone.submit(ctx, 1)
		undone.pending.Wait()
		err = n.Restore(ctx, &backup)
		require.NoError(t, err)

		undone.submit(ctx, 5)
		intact.submit(ctx, 5)

		undone.pending.Wait()
		refused(t, undone.errs[6], raft.ErrSessionExpired, raft.NotAppended)
		require.ErrorContains(t, undone.errs[6], "a restored backup has undone")
		intact.pending.Wait()
		require.Equal(t, strings.Fields("a0 a1 a2 a3 a4 b0 b1 b2 b3 b4 b5 b6 b7 b8 b9"), c.machine[n.Status().ID].all())
	})
}

func TestApplyTakesItsPlaceInAPipeline(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newMemoryCluster(t, 3, nil)
		c.setLinks(lan)
		s, ctx := newSession(t, c.follower()), within(t, time.Minute)
		var want []string
		for i := range 50 {
			want = append(want, strconv.Itoa(i))
			if i%10 > 0 {
				s.Submit(ctx, []byte(want[i]), nil)
				continue
			}
			_, err := s.Apply(ctx, []byte(want[i]))
			require.NoError(t, err)
		}
		require.NoError(t, s.Close(ctx))
		require.Equal(t, want, c.converge())

		failed := make(chan error)
		newSession(t, c.leader()).Submit(ctx, nil, func(_ node.Result, err error) { failed <- err }, node.OnceByKey("k", time.Time{}))
		require.ErrorContains(t, <-failed, "can't also have a key")
	})
}

func TestOnlyTheFirstPipelineOfAGroupNeedsAllMembers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		withoutThird := func(name string) *pipeline {
			for _, id := range []raft.PeerID{"n3", "n2", "n1"} {
				c.stop(id)
			}
			time.Sleep(electionTimeout)
			c.start("n1")
			c.start("n2")
			p := newPipeline(t, c.follower(), name)
			p.submit(t.Context(), 3)
			p.pending.Wait()
			return p
		}
		c.converge()
		p := withoutThird("a")
		require.Zero(t, p.check(c))
		refused(t, p.errs[0], raft.ErrVersion, raft.NotAppended)
		require.ErrorContains(t, p.errs[0], "start or remove n3")

		// The leader remembers a member that it has heard.
		c.start("n3")
		c.converge()
		c.stop("n3")
		time.Sleep(10 * electionTimeout)
		p = newPipeline(t, c.follower(), "b")
		p.submit(t.Context(), 3)
		require.Equal(t, 3, p.check(c))
		require.NoError(t, p.session.Close(t.Context()))

		for _, n := range c.nodes {
			_, err := n.Snapshot(t.Context())
			require.NoError(t, err)
		}
		c.start("n3")
		require.Equal(t, 3, withoutThird("c").check(c))
	})
}

func TestPipelineReportsEachCommandAfterACallbackHasFailed(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(){"panic": func() { panic("a bug") }, "Goexit": runtime.Goexit} {
		for _, culprit := range []int{0, 5} {
			bubble.Run(t, fmt.Sprint(name, culprit), func(t *testing.T) {
				c := newMemoryCluster(t, 3, nil)
				c.setLinks(lan)
				n := c.follower()
				s, called := newSession(t, n), make(chan int, 20)
				for i := range cap(called) {
					s.Submit(t.Context(), []byte("a"), func(node.Result, error) {
						called <- i
						if i == culprit {
							fail()
						}
					})
				}
				for i := range cap(called) {
					require.Equal(t, i, <-called)
				}
				c.eventually(func() bool { return n.Err() != nil })
				id := n.Status().ID
				delete(c.nodes, id)
				_ = n.Stop(t.Context())
			})
		}
	}
}
