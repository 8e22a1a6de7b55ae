package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

func neverFounds(o *Options) {
	o.Peers = message.WithOrigin(raft.Configuration{Voters: peersOf("a", "b", "c")})
	o.NeverFounds = true
}

// startEmpty restarts members without a log, and forbids them to found a group.
func (c *cluster) startEmpty(ids ...raft.PeerID) {
	for _, id := range ids {
		c.member(id).wipe()
		c.member(id).run(neverFounds)
	}
}

// c has voted for the first leader and stored nothing of it. Then b loses its log while a is down.
func TestEmptiedMemberDoesNotHelpToFoundAgain(t *testing.T) {
	for name, empty := range map[string]func(*cluster){
		"no log":      func(c *cluster) { c.startEmpty("b") },
		"first peers": func(c *cluster) { c.foundAnew(neverFounds, "b") },
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, "a", "b", "c")
			c.foundAnew(nil, "a", "b", "c")
			c.lose = func(m *raft.Message) bool { return m.To == "c" && claimsToLead(m) }
			a := c.elect("a")
			a.propose("x")
			c.settle()
			require.Equal(t, a.tail.Last().Index, a.box.Commit())
			a.crash()
			c.lose = nil
			empty(c)
			c.pass(30 * testElection)
			require.False(t, c.member("b").founded() || c.member("c").founded())

			a.start()
			c.pass(20 * testElection)
			for _, m := range c.members {
				require.Equal(t, []string{"x"}, m.commands())
			}
		})
	}
}

func TestFoundingWithAnEmptyMemberWaitsForAllVoters(t *testing.T) {
	for name, goOn := range map[string]func(*testing.T, *cluster){
		"the last voter starts": func(_ *testing.T, c *cluster) { c.member("c").start() },
		"a majority may found":  func(_ *testing.T, c *cluster) { c.foundAnew(nil, "b") },
		"a reset leaves the last voter out": func(t *testing.T, c *cluster) {
			require.NoError(t, c.member("a").ResetPeers(c.now, peersOf("a", "b")))
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, "a", "b", "c")
			c.foundAnew(nil, "a")
			c.startEmpty("b", "c")
			c.member("c").crash()
			c.pass(20 * testElection)
			require.Equal(t, []raft.PeerID{"c"}, c.member("a").Status().Awaited)

			goOn(t, c)
			c.pass(20 * testElection)
			require.True(t, c.member("b").founded())
		})
	}
}
