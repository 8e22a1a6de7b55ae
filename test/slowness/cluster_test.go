package slowness

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/typed"
)

var longSleep = flag.Bool("long-sleep", false, "let a cluster sleep until its verdicts expire")

// startCluster runs a cluster in which each machine leads one group.
func startCluster(t *testing.T, o cluster.Options) []*machine {
	const groups = 3
	all := newMachines()
	o.Seeds, o.Admit, o.Bootstrap = []string{"n1:1", "n2:1", "n3:1"}, autopilot.AdmitAll, node.BootstrapIfEmpty
	var c *cluster.Cluster
	for _, m := range all {
		app := typed.New[counter]()
		add := typed.Command(app, "add", m.add)
		own, err := cluster.Start(t.Context(), m.hostOptions(t), app, o)
		require.NoError(t, err)
		t.Cleanup(func() { assert.NoError(t, own.Stop(context.Background())) })
		writes := 0
		m.write = func(ctx context.Context) error {
			writes++
			_, err := add.Do(ctx, own.Group(fmt.Sprint("g", writes%groups)), 1)
			return err
		}
		c, m.host = own, own.Host()
	}
	time.Sleep(10 * time.Second)
	for g := range groups {
		require.NoError(t, c.Create(t.Context(), fmt.Sprint("g", g)))
	}
	for _, m := range all {
		m.awaitLeader(t, 5*time.Minute)
	}
	return all
}

func (m *machine) leadsAnyGroup() bool {
	return slices.ContainsFunc(slices.Collect(m.host.Groups()), func(n *node.Node) bool { return n.Status().Role == node.Leader })
}

func (m *machine) awaitLeader(t *testing.T, limit time.Duration) {
	for began := time.Now(); !m.leadsAnyGroup(); time.Sleep(time.Second) {
		require.Less(t, time.Since(began), limit, "the process gets no leader")
	}
}

// The groups fall asleep after the handover. Their verdicts count for ten minutes, and the directory group goes on measuring the links.
func TestClusterKeepsLeadersOffASlowProcess(t *testing.T) {
	slow.Test(t)
	keepsOff := func(t *testing.T, fault func(*machine), lasts time.Duration) {
		all := startCluster(t, cluster.Options{})
		sick, others := all[2], all[:2]
		before := load(t, 3*time.Second, others)

		fault(sick)
		load(t, 15*time.Second, others) // groups with few writes send few heartbeats, and so few surveys
		require.GreaterOrEqual(t, load(t, 3*time.Second, others), 0.9*before)
		for range lasts / time.Second {
			require.False(t, sick.leadsAnyGroup())
			time.Sleep(time.Second)
		}
		sick.recover()
		if !*longSleep {
			load(t, time.Second, others) // the groups measure again when they are used
		}
		sick.awaitLeader(t, 7*time.Minute) // a calm cluster is balanced every five minutes
	}
	if !*longSleep {
		synctest.Test(t, func(t *testing.T) { keepsOff(t, slowLinks, 100*time.Second) })
		return
	}
	bubble.Run(t, "links", func(t *testing.T) { keepsOff(t, slowLinks, 16*time.Minute) })
	bubble.Run(t, "state machine", func(t *testing.T) { keepsOff(t, slowRuns, 9*time.Minute) })
}

func TestOneOptionKeepsAllLeadersOfACluster(t *testing.T) {
	slow.Test(t)
	// transfers slows each machine in turn, because any may lead the directory group.
	transfers := func(t *testing.T, all, writers []*machine) (n int64) {
		for _, m := range all {
			m.transfers.Store(0)
			slowLinks(m)
			load(t, 15*time.Second, writers)
			time.Sleep(15 * time.Second)
			m.recover()
			n += m.transfers.Load()
		}
		return n
	}
	bubble.Run(t, "the directory group hands over by default", func(t *testing.T) {
		if !*longSleep {
			t.Skip("it only shows that the other case would see a transfer: pass -long-sleep")
		}
		require.Positive(t, transfers(t, startCluster(t, cluster.Options{}), nil))
	})
	bubble.Run(t, "no group does with the option", func(t *testing.T) {
		all := startCluster(t, cluster.Options{KeepSlowLeader: true})
		require.Zero(t, transfers(t, all, all))
	})
}
