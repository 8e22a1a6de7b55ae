package node_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/node"
)

// throttledDisk takes longer for each write than a candidate's timer runs.
type throttledDisk struct{ memoryStore }

func (d *throttledDisk) Write(batch []logmanager.Write) error {
	time.Sleep(electionTimeout * 21 / 10)
	return d.memoryStore.Write(batch)
}

func TestElectionsEndOnSlowDisks(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(o *node.Options) { o.Store = &throttledDisk{} })
		for i := range 2 {
			leader := c.leader()
			c.write(leader, i, i+1)
			time.Sleep(20 * electionTimeout)
			c.stop(leader.Status().ID)
		}

		time.Sleep(20 * electionTimeout)

		for _, n := range c.nodes {
			require.Contains(t, fmt.Sprint(n.Health().Problems), "check the voters' disks")
		}
	})
}
