package typed_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

// startDivider starts a group that n1 leads. Its command adds to a divisor, and panics if the sum is zero.
func startDivider(t *testing.T) (*rafttest.Group, *typed.CommandOf[int, int]) {
	app := typed.New[int]()
	divide := typed.Command(app, "divide", func(divisor *int, _ raft.Entry, add int) (int, error) {
		*divisor += add
		return 100 / *divisor, nil
	})
	g := newReleases(t, app.NewMachine)
	g.lead("n1")
	time.Sleep(time.Second)
	return g.Group, divide
}

func TestSubmitReportsAPanicThatALaterCommandWouldPrevent(t *testing.T) {
	for _, id := range []raft.PeerID{"n1", "n2"} {
		synctest.Test(t, func(t *testing.T) {
			g, divide := startDivider(t)
			first := make(chan error, 1)

			g.Node(id).Submit(divide.Encode(0), func(_ node.Result, err error) { first <- err })
			require.NoError(t, submitted(g.Node(id), divide.Encode(5)))

			err := <-first
			require.ErrorContains(t, err, "would panic")
			require.Equal(t, raft.NotAppended, raft.OutcomeOf(err))
		})
	}
}

func TestSubmitReportsNoPanicOnAStateThatIsNeverCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, divide := startDivider(t)
		g.Partition([]raft.PeerID{"n1"}, []raft.PeerID{"n2", "n3"})
		g.Node("n1").Submit(divide.Encode(5), func(node.Result, error) {})

		err := submitted(g.Node("n1"), divide.Encode(-5))

		require.ErrorIs(t, err, raft.ErrLeadershipLost)
		require.Equal(t, raft.NotAppended, raft.OutcomeOf(err))
		require.Equal(t, -20, must(divide.Do(t.Context(), g.Node("n2"), -5, typed.Key("again"))))
	})
}
