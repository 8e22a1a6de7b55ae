package node_test

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

var ownSnapshots = program{log: defaultLog, hasOwnSnapshots: true}

// leaveBehind stops n2, and compacts the logs of the others, so that n2 needs a snapshot.
func (d *deployment) leaveBehind() {
	d.stop("n2")
	d.write()
	d.write()
	d.snapshotAll()
}

// withCompactedLog runs a test on a running group in which the log of n2 begins after a snapshot, and has a configuration.
func withCompactedLog(t *testing.T, test func(*testing.T, *deployment)) {
	withYoungGroup(t, ownSnapshots, func(t *testing.T, d *deployment) {
		d.startAll(ownSnapshots)
		d.leaveBehind()
		require.NoError(t, d.start("n2", ownSnapshots))
		d.write()
		d.stopAll()
		d.startAll(ownSnapshots) // the new leader stores the configuration again
		d.write()
		require.Greater(t, d.members["n2"].Status().First, raft.Index(1))
		test(t, d)
	})
}

// The member has crashed after it published the leader's snapshot, and before it reset its log. Its next start discards the log.
func TestRecoverAfterAnInterruptedInstall(t *testing.T) {
	slow.Test(t)
	withCompactedLog(t, func(t *testing.T, d *deployment) {
		voters, record := []raft.Peer{peerNamed("n2")}, d.dir("n2")+"/raft-stores"
		d.leaveBehind()
		d.copyLog("n2", defaultLog, outsideLog)
		atCrash, err := os.ReadFile(record)
		require.NoError(t, err)
		require.NoError(t, d.start("n2", ownSnapshots))
		require.True(t, d.serves(time.Minute))
		d.stopAll()
		d.copyLog("n2", outsideLog, defaultLog)
		require.NoError(t, os.WriteFile(record, atCrash, 0o600))

		_, err = node.Recover(d.dir("n2"), voters)

		require.ErrorContains(t, err, "keeps its snapshots in "+d.dir("n2")+"-snapshots")
		require.ErrorContains(t, err, "Node.ResetPeers")
		require.NoError(t, d.start("n2", ownSnapshots))
		require.NoError(t, d.members["n2"].ResetPeers(within(t, time.Minute), voters))
		require.True(t, d.serves(time.Minute))
	})
}
