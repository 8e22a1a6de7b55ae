package node_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/transport"
)

// awaitWrite retries a command of the given size until the member acknowledges it.
func (g *trio) awaitWrite(n *node.Node, size int) {
	g.t.Helper()
	require.Eventually(g.t, func() bool {
		_, err := n.Apply(g.soon(), make([]byte, size))
		return err == nil
	}, time.Minute, electionTimeout/10)
}

// writeBeyondWitnessLimit commits twice as much through n1 as the witness may keep.
func (g *trio) writeBeyondWitnessLimit() {
	g.t.Helper()
	for range 2 * witnessLimit >> 18 {
		g.awaitWrite(g.nodes["n1"], 1<<18)
		time.Sleep(electionTimeout / 5)
	}
}

func TestWritesGoOnWhileTheFullVotersReachOnlyTheWitness(t *testing.T) {
	slow.Test(t)
	withWitness(t, nil, func(t *testing.T, g *trio) {
		g.net.SetLink("n1:1", "n2:1", transport.Link{Cut: true})
		g.net.SetLink("n2:1", "n1:1", transport.Link{Cut: true})

		g.writeBeyondWitnessLimit()

		g.eventually(func() bool { return g.nodes["n2"].Status().Applied == g.nodes["n1"].Status().Commit })
	})
}

func TestWitnessKeepsNothingThatBothFullVotersHave(t *testing.T) {
	slow.Test(t)
	withWitness(t, nil, func(t *testing.T, g *trio) {
		g.fill()
		g.crash("n1")

		g.awaitWrite(g.start("n2"), 1)
	})
}

func TestRestartedWitnessCountsOnlyEntriesThatAVoterLacks(t *testing.T) {
	slow.Test(t)
	withWitness(t, nil, func(t *testing.T, g *trio) {
		g.writeBeyondWitnessLimit()
		g.crash("n2")
		g.crash("w1")
		g.crash("n1")

		g.start("w1")
		g.awaitWrite(g.start("n1"), 1)
		time.Sleep(2 * electionTimeout) // the witness reports its log to the new leader

		g.write("n1", "later")
	})
}
