package cluster

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
)

func TestRememberCommitServesAGroupWithoutItsQuorum(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r, id := newSplitRig(t, slowBeats, func(_ *node.HostOptions, o *Options) {
			o.Configure = func(_ string, o *node.Options) { o.RememberCommit = true }
		})
		replica, _ := r.up["n4"].Host().Group(id)
		_, err := replica.Read(r.minute())
		require.NoError(t, err)
		r.stop(offTheDirectory...)

		for _, c := range []*Cluster{r.start("n4"), r.up["n1"]} {
			sum, err := tallySum.Do(r.minute(), c.Group("acme"), struct{}{}, node.Mode(node.Stale))
			require.NoError(t, err)
			require.Equal(t, 7, sum)
		}

		// Without the directory, the name may have passed to another group, so only the replica itself answers.
		r.stop("n1", "n2", "n3", "n4")
		c := r.start("n4")
		_, err = tallySum.Do(r.minute(), c.Group("acme"), struct{}{}, node.Mode(node.Stale))
		require.Error(t, err)
		replica, _ = c.Host().Group(id)
		sum, err := tallySum.Do(r.minute(), replica, struct{}{}, node.Mode(node.Stale))
		require.NoError(t, err)
		require.Equal(t, 7, sum)
	})
}
