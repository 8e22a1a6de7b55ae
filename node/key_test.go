package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

func TestReusedAndExpiredKeysHaveTheirOwnErrors(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newMemoryCluster(t, 1, nil).leader()
		apply := func(command, key string, expires time.Time) error {
			_, err := n.Apply(within(t, 10*time.Second), []byte(command), node.OnceByKey(key, expires))
			return err
		}
		expires := time.Now().Add(time.Minute)
		require.NoError(t, apply("a", "key", expires))

		err := apply("b", "key", expires)
		refused(t, err, raft.ErrKeyReused, raft.NotAppended)
		require.NotErrorIs(t, err, raft.ErrKeyExpired)
		require.NotContains(t, err.Error(), "safe to retry")

		time.Sleep(10 * time.Minute)
		err = apply("a", "key", expires)
		refused(t, err, raft.ErrKeyExpired, raft.Unknown)
		require.NotErrorIs(t, err, raft.ErrKeyReused)
	})
}
