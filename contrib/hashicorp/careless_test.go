package raft

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The table in test/careless excuses the outcomes below in this layer, because hashicorp/raft has them too.

// restartEmpty restarts members without their data.
func (g *testGroup) restartEmpty(members ...*testMember) {
	for _, m := range members {
		g.must(m.Shutdown())
		m.store, m.snaps = NewInmemStore(), NewInmemSnapshotStore()
		g.restart(m)
	}
}

func TestSameServerWithoutDataWaitsAndWarns(t *testing.T) {
	for _, bootstraps := range []bool{false, true} {
		compare(t, func(g *testGroup) {
			var log strings.Builder
			g.prepare = func(m *testMember) { m.config.LogOutput, m.config.LogLevel = &log, "warn" }
			a := g.add()
			if bootstraps {
				g.must(a.BootstrapCluster(only(a)))
			}
			settle()
			g.see(a.Apply(nil, 0).Error())
			g.stop()
			require.Equal(g, !bootstraps, strings.Contains(log.String(), "no known peers"), g.library)
		})
	}
}

func TestSameEmptiedVotersElectAServerThatLacksAWrite(t *testing.T) {
	compare(t, func(g *testGroup) {
		a := g.found(3)
		b, survivor := g.members[1], g.members[2]
		g.write(a, "x")
		settle()
		g.must(survivor.Shutdown())
		g.write(a, "lost")
		g.stop()

		g.restartEmpty(a, b)
		g.restart(survivor)

		g.write(g.leader(), "y")
		g.allHave("x", "y")
	})
}

func TestSameEmptiedMajorityBootstrapsAgain(t *testing.T) {
	compare(t, func(g *testGroup) {
		g.write(g.found(3), "lost")
		g.stop()
		first := only(g.members...)
		g.members = g.members[:2]

		g.restartEmpty(g.members...)
		for _, m := range g.members {
			g.must(m.BootstrapCluster(first))
		}

		g.write(g.leader(), "y")
		g.allHave("y")
	})
}

func TestSameFounderAtARecycledAddressJoinsTheOldGroup(t *testing.T) {
	compare(t, func(g *testGroup) {
		a := g.found(3)
		heir := g.members[2]
		g.write(a, "old")

		// Bootstrap the stores before the start. A running server refuses to bootstrap once the old leader has reached it.
		g.must(heir.Shutdown())
		heir.store, heir.snaps = NewInmemStore(), NewInmemSnapshotStore()
		first := Configuration{Servers: []Server{heir.Server, {ID: "b", Address: "new/1"}, {ID: "c", Address: "new/2"}}}
		require.NoError(g, BootstrapCluster(heir.config, heir.store, heir.store, heir.snaps, heir.trans, first))
		g.restart(heir)

		g.allHave("old")
		require.Equal(g, a.GetConfiguration().Configuration(), heir.GetConfiguration().Configuration())
	})
}

func TestSameCopyAtOtherAddressesWaitsForRecoverCluster(t *testing.T) {
	compare(t, func(g *testGroup) {
		g.write(g.found(3), "x")
		settle()
		g.stop()
		for _, m := range g.members {
			m.Address += "/copy"
			m.trans.DisconnectAll()
		}

		for _, m := range g.members {
			g.restart(m)
		}
		settle()

		for _, m := range g.members {
			g.fails(ErrNotLeader, m.Apply(nil, 0))
		}
		g.stop()
		for _, m := range g.members {
			require.NoError(g, RecoverCluster(m.config, &list{}, m.store, m.store, m.snaps, m.trans, only(g.members...)))
		}
		g.write(g.moveTo(g.library), "y")
		g.allHave("x", "y")
	})
}
