package node_test

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// farApart starts three voters with FollowerCommit that are 40 ms apart.
func farApart(t *testing.T, newMachine func() fsm.StateMachine) *regions {
	c := newCluster(t, 3, func(o *node.Options) {
		o.ElectionTimeout, o.FollowerCommit, o.StateMachine = 0, true, newMachine()
	})
	r := &regions{c, 40 * time.Millisecond, c.leader(), c.follower()}
	r.moveAway("n1", "n2", "n3")
	return r
}

func TestFollowerCommitServesDurableMachines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := farApart(t, func() fsm.StateMachine { return database{&journal{}} })
		r.takes("write", 1, 1, 1.15, r.writes(r.follow, 16))
		require.NoError(t, r.reads(r.lead, node.ReadIndex)())
		require.Equal(t, r.machine[r.follow.Status().ID].all(), r.machine[r.lead.Status().ID].all())
	})
}

func TestFollowerCommitServesKeysAndTrials(t *testing.T) {
	type sum struct{ Total int }
	app := typed.New[sum]()
	add := typed.Command(app, "add", func(s *sum, _ raft.Entry, n int) (int, error) {
		s.Total += n
		if n < 0 {
			panic("a negative amount")
		}
		return s.Total, nil
	})
	synctest.Test(t, func(t *testing.T) {
		r := farApart(t, app.NewMachine)
		_, err := add.Do(t.Context(), r.follow, -1)
		require.Error(t, err)
		require.Equal(t, raft.NotAppended, raft.OutcomeOf(err), "the command has failed its trial")

		writes := 0
		r.takes("write", 1, 1, 1.15, func() error {
			writes++
			_, err := add.Do(t.Context(), r.follow, 1, typed.Key(strconv.Itoa(writes)))
			return err
		})
		total, err := add.Do(t.Context(), r.lead, 1, typed.Key(strconv.Itoa(writes)))
		require.NoError(t, err)
		require.Equal(t, writes, total, "the leader recognizes a key that the follower has committed first")
	})
}

func TestFollowerCommitBesideAWitness(t *testing.T) {
	option := func(o *node.Options) { o.ElectionTimeout, o.FollowerCommit = 0, true }
	withWitness(t, option, func(t *testing.T, g *trio) {
		_, err := g.leader().TransferLeadership(g.soon(), "n1")
		require.NoError(t, err)
		r := &regions{g.cluster, 40 * time.Millisecond, g.nodes["n1"], g.nodes["n2"]}
		r.moveAway("n1", "n2", "w1")
		r.takes("write", 1, 1, 1.15, r.writes(r.follow, 16))

		acknowledged := g.machine["n2"].all()
		g.net.Partition([]string{"n1:1", "w1:1"}, []string{"n2:1"})
		require.Equal(t, acknowledged, g.state("n1"), "the leader needs no acknowledgement from n2")
	})
}
