package check

import (
	"context"
	"os"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	raftprom "github.com/jraft-go/jraft/contrib/prometheus"
	"github.com/jraft-go/jraft/internal/hosttest"
	"github.com/jraft-go/jraft/raft"
)

// TestAlertsOfAHost scrapes n1, which leads one of its groups.
func TestAlertsOfAHost(t *testing.T) {
	groups := ruleGroups(t)
	all := append(groups[0].Rules, groups[1].Rules...)
	fires := func(what string, fault func(*hosttest.Cluster) error, alerts ...string) {
		h := newHistory()
		synctest.Test(t, func(t *testing.T) {
			c := hosttest.New(t, members...)
			c.Found("a", members...)
			c.Found("b", members...)
			time.Sleep(pause)
			_, err := c.Member("n1", "a").TransferLeadership(t.Context(), "n1")
			require.NoError(t, err)
			require.NoError(t, fault(c))
			for range length / pause {
				h.scrape(t, raftprom.NewHostCollector(c.Hosts["n1"]))
				time.Sleep(pause)
			}
		})
		// RaftDisk depends on the room on this machine.
		fired := slices.DeleteFunc(h.firing(t, all), func(a string) bool { return a == "RaftDisk" })
		require.ElementsMatch(t, alerts, fired, what)
	}
	stop := func(ids ...raft.PeerID) func(*hosttest.Cluster) error {
		return func(c *hosttest.Cluster) error {
			c.Stop(ids...)
			return nil
		}
	}
	fires("all is well", stop())
	fires("one process is down", stop("n3"), "RaftMemberDown")
	fires("two are down", stop("n2", "n3"), "RaftGroupsUnavailable")
	fires("a group is not started", func(c *hosttest.Cluster) error {
		return c.Member("n1", "b").Stop(context.Background())
	}, "RaftGroupsLeftOver")
	if runtime.GOOS != "windows" { // open files can't be removed there
		fires("the log is gone", func(c *hosttest.Cluster) error { return os.RemoveAll(c.Dir("n1")) },
			"RaftMemberDown", "RaftGroupsUnavailable", "RaftHostFailed")
	}
}
