package node_test

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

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
			bubble.Test(t, func(t *testing.T) {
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

func TestWrongWaysToBeginWithExistingData(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 0, nil)
		for advice, change := range map[string]func(*node.Options){
			"with Options.FirstIndex 2": func(o *node.Options) { o.FirstIndex = 0 },
			"set FirstIndex to 2":       func(o *node.Options) { o.FirstIndex = 100 },
			"list only this member":     func(o *node.Options) { o.Peers = append(o.Peers, peer(2)) },
			"as the only voter":         func(o *node.Options) { o.Peers = nil },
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
	bubble.Test(t, func(t *testing.T) {
		c, log := newCluster(t, 1, nil), &logBuffer{}
		c.stop("n1")
		c.change = func(o *node.Options) { o.FirstIndex, o.Logger = 2, slog.New(slog.NewTextHandler(log, nil)) }
		c.start("n1")
		require.Equal(t, 1, log.count("FirstIndex has no effect"))
	})
}
