package node_test

import (
	"context"
	"io"
	"log/slog"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

func TestGroupBeginsWithExistingData(t *testing.T) {
	slow.Test(t)
	for name, kind := range map[string]struct {
		durable bool
		applied raft.Index
	}{"in memory": {}, "database without an index": {durable: true}, "database": {true, 1}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				existing := &journal{commands: []string{"old", "older"}, last: kind.applied}
				kept := map[raft.PeerID]*journal{"n1": existing}
				c := newCluster(t, 1, func(o *node.Options) {
					o.FirstIndex, o.Peers, o.Learners = 2, []raft.Peer{peer(1)}, []raft.Peer{peer(4)}
					if kept[o.ID] == nil {
						kept[o.ID] = &journal{}
					}
					o.StateMachine = database{kept[o.ID]}
					if !kind.durable {
						o.StateMachine = kept[o.ID]
						delete(kept, o.ID)
					}
				})
				for i := range 2 { // before the first election, and after a command
					c.stop("n1")
					c.start("n1")
					c.write(c.leader(), i, i+1)
				}

				leader := c.leader()
				c.join(4)
				c.changed(leader, node.Add(c.join(2, 3)...))
				require.Len(t, c.converge(), 4)

				for i := range 4 {
					c.stop(peer(i + 1).ID)
				}
				for i := range 3 {
					c.start(peer(i + 2).ID)
				}
				c.write(c.leader(), 2, 3)
				c.start("n1")
				require.Len(t, c.converge(), 5)
				require.Equal(t, kind.applied == 0, existing.restores.Load() > 0)
			})
		})
	}
}

// The founder starts with the same options on an empty disk. It may be the first to need a state with no command in it.
func TestFounderThatLostItsDiskGetsTheExistingData(t *testing.T) {
	slow.Test(t)
	for variant := range 4 {
		durable, writes := variant%2 == 1, variant/2
		synctest.Test(t, func(t *testing.T) {
			next := &journal{commands: []string{"old"}}
			c := newCluster(t, 1, func(o *node.Options) {
				o.FirstIndex, o.Peers, o.StateMachine = 2, []raft.Peer{peer(1)}, next
				if durable {
					o.StateMachine = database{next}
				}
				next = &journal{}
			})
			leader := c.leader()
			c.changed(leader, node.Add(c.join(2, 3)...))
			c.write(leader, 0, writes)
			c.converge()

			c.stop("n1")
			c.leader()
			c.dirs["n1"] = t.TempDir()
			state := next
			_, err := c.start("n1").Read(within(t, time.Minute))

			require.NoError(t, err)
			require.Len(t, state.all(), 1+writes)
		})
	}
}

func TestFounderThatLostItsDiskDoesNotPassOffItsEmptyState(t *testing.T) {
	slow.Test(t)
	for name, call := range map[string]func(context.Context, *node.Node) error{
		"Backup": func(ctx context.Context, n *node.Node) error {
			_, err := n.Backup(ctx, io.Discard, node.Mode(node.Stale))
			return err
		},
		"AtLeast": func(ctx context.Context, n *node.Node) error {
			_, err := n.Read(ctx, node.Mode(node.Stale), node.AtLeast(50))
			return err
		},
		"WaitApplied": func(ctx context.Context, n *node.Node) error { return n.WaitApplied(ctx, 99) },
	} {
		bubble.Run(t, name, func(t *testing.T) {
			next := &journal{commands: []string{"old"}}
			c := newCluster(t, 1, func(o *node.Options) {
				o.FirstIndex, o.Peers, o.StateMachine = 100, []raft.Peer{peer(1)}, next
				next = &journal{}
			})
			require.NoError(t, call(within(t, time.Minute), c.nodes["n1"]), "the real founder")
			c.changed(c.leader(), node.Add(c.join(2, 3)...))
			c.converge()
			c.stop("n1")
			c.leader()
			c.dirs["n1"] = t.TempDir()
			state := next

			require.NoError(t, call(within(t, time.Minute), c.start("n1")))

			require.Equal(t, []string{"old"}, state.all())
		})
	}
}

func TestWrongWaysToBeginWithExistingData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 0, nil)
		for advice, change := range map[string]func(*node.Options){
			"Options.FirstIndex 2":  func(o *node.Options) { o.FirstIndex = 0 },
			"set FirstIndex to 2":   func(o *node.Options) { o.FirstIndex = 100 },
			"list only this member": func(o *node.Options) { o.Peers = append(o.Peers, peer(2)) },
			"as the only voter":     func(o *node.Options) { o.Peers = nil },
		} {
			existing, o := &journal{commands: []string{"old"}, last: 1}, c.options("n1")
			o.Dir, o.StateMachine, o.Peers, o.FirstIndex = t.TempDir(), database{existing}, []raft.Peer{peer(1)}, 2
			change(&o)

			_, err := node.Start(o)

			require.ErrorContains(t, err, advice)
			require.Equal(t, []string{"old"}, existing.all())
			require.NoError(t, o.Transport.Close())
		}
	})
}

func TestFirstIndexThatComesTooLateIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, log := newCluster(t, 1, nil), &logBuffer{}
		c.stop("n1")
		c.change = func(o *node.Options) { o.FirstIndex, o.Logger = 2, slog.New(slog.NewTextHandler(log, nil)) }
		c.start("n1")
		require.Equal(t, 1, log.count("FirstIndex has no effect"))
	})
}

// The first start may fail, and members restart, lose their links or lose their disks while the group grows. Every member
// must end up with the existing data and all writes.
func TestExistingDataUnderFaults(t *testing.T) {
	slow.Test(t)
	forSeeds(t, 6, func(t *testing.T, chance *rand.Rand) {
		first, failures := raft.Index(2+1000*chance.IntN(2)), chance.IntN(3)
		existing := &journal{commands: []string{"old"}, last: (first - 1) * raft.Index(chance.IntN(2))}
		existing.saving = func(context.Context, fsm.SnapshotWriter) error {
			if failures > 0 {
				return io.ErrShortWrite
			}
			return nil
		}
		c := newCluster(t, 0, func(o *node.Options) {
			o.FirstIndex, o.Peers, o.Learners = first, []raft.Peer{peer(1)}, []raft.Peer{peer(2)}
			if o.ID == "n1" {
				o.StateMachine = database{existing}
			}
		})
		c.dirs["n1"] = t.TempDir()
		for ; failures > 0; failures-- {
			_, err := node.Start(c.options("n1"))
			require.ErrorIs(t, err, io.ErrShortWrite)
		}
		c.start("n1")
		c.join(2)
		for step := range 6 {
			switch id := peer(1 + chance.IntN(len(c.nodes))).ID; chance.IntN(3) {
			case 0:
				c.net.Partition([]string{c.addr(id)})
				time.Sleep(time.Duration(chance.IntN(5)) * electionTimeout)
				c.net.Heal()
			default:
				c.stop(id)
				if id == "n2" {
					c.dirs[id] = t.TempDir()
				}
				c.start(id)
			}
			c.write(c.leader(), step, step+1)
			if step == 2 {
				c.changed(c.leader(), node.Add(c.join(3, 4)...))
			}
			require.Len(t, c.converge(), step+2)
		}
	})
}
