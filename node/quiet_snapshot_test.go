package node_test

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
)

func TestQuietGroupCanBeReadAndExportedWithoutAQuorum(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, func(o *node.Options) {
			o.ElectionTimeout, o.HeartbeatInterval = 3*time.Second, time.Second
		})
		c.write(c.leader(), 0, 10)
		time.Sleep(13 * time.Minute)
		require.EqualValues(t, 1, c.machine["n1"].pins.Load())
		time.Sleep(13 * time.Minute)
		require.EqualValues(t, 1, c.machine["n1"].pins.Load(), "nothing was applied since")
		c.stop("n1")
		c.stop("n2")

		_, err := node.Export(c.options("n2"), io.Discard)
		require.NoError(t, err)
		_, err = c.start("n1").Read(t.Context(), node.Mode(node.Stale))
		require.NoError(t, err)
		require.Len(t, c.machine["n1"].all(), 10)
	})
}
