package node_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/transport"
)

// The writes are forwarded by a follower, and syncs take no time. So only the latency of commits can pace the transfer.
func TestInstallAdaptsToTheLatencyOfWrites(t *testing.T) {
	slow.Test(t)
	const mebibytes = 24
	for name, test := range map[string]struct {
		bytesPerSecond int64
		// delay is that of the link to the other follower during the install. It is 1 ms before.
		delay time.Duration
		// least and most bound the rate, in MiB per second.
		least, most float64
	}{
		"writes stay fast":  {0, time.Millisecond, 64, 100},
		"writes slow down":  {0, 10 * time.Millisecond, 16, 48},
		"the rate is fixed": {16 << 20, time.Millisecond, 15, 17},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			c, lead, id := withStoppedFollower(t, func(o *node.Options) { o.StateMachine = &journal{ballast: mebibytes << 20} })
			tuning := lead.Tuning()
			tuning.Snapshot.BytesPerSecond = test.bytesPerSecond
			require.NoError(t, lead.Tune(tuning))
			other := c.follower()
			from, to := lead.Status().Leader.Addr, ""
			for _, p := range c.peers {
				if p.ID == other.Status().ID {
					to = p.Addr
				}
			}
			setDelay := func(d time.Duration) { c.net.SetLink(from, to, transport.Link{DelayMin: d, DelayMax: d}) }
			setDelay(time.Millisecond)
			c.write(other, 50, 60)

			begun := make(chan time.Time, 1)
			n, _ := c.startWithCarrier(id, func(_ context.Context, request int64) {
				if request == 1 {
					setDelay(test.delay)
					begun <- time.Now()
				}
			})
			for i := 60; n.Status().Snapshot.Last.Index == 0; i++ {
				c.write(other, i, i+1)
			}
			rate := mebibytes / time.Since(<-begun).Seconds()
			require.Greater(t, rate, test.least)
			require.Less(t, rate, test.most)
		})
	}
}

func TestAddingAMemberDoesNotSlowItsOwnInstall(t *testing.T) {
	slow.Test(t)
	const mebibytes = 24
	synctest.Test(t, func(t *testing.T) {
		c, lead, _ := withCutLog(t, func(o *node.Options) {
			o.StateMachine, o.Store = &journal{ballast: mebibytes << 20}, &slowDisk{}
		})
		time.Sleep(2 * time.Second)

		begun := time.Now()
		_, err := lead.ChangePeers(within(t, time.Minute), node.Add(c.join(2)...))

		require.NoError(t, err)
		require.EqualValues(t, 1, c.machine["n2"].restores.Load())
		require.Greater(t, mebibytes/time.Since(begun).Seconds(), 100.0, "a paced install begins at 64 MiB a second")
	})
}
