package node_test

import (
	"bytes"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// withDiverged runs a test on a group in which n1 is known to have diverged.
func withDiverged(t *testing.T, test func(*testing.T, *fleet)) {
	program := func(o *node.Options) {
		digestsIn(0)(o)
		o.Snapshot = node.SnapshotPolicy{Keep: 1, TrailingEntries: -1}
	}
	onFleet(t, 3, program, func(t *testing.T, f *fleet) {
		f.tamper("n1")
		require.Equal(t, []raft.PeerID{"n1"}, f.verify(f.nodes["n1"]).Diverged)
		time.Sleep(5 * time.Second)
		test(t, f)
	})
}

func TestDivergedMemberBringsNobodyUpToDate(t *testing.T) {
	slow.Test(t)
	withDiverged(t, func(t *testing.T, f *fleet) {
		f.stop("n2")
		time.Sleep(5 * time.Second)
		f.put("n3", "more")
		time.Sleep(time.Second)
		_, err := f.nodes["n1"].Snapshot(t.Context())
		require.NoError(t, err)
		f.stop("n3")
		f.start("n2")
		time.Sleep(30 * time.Second)
		require.NotContains(t, f.machine["n2"].all(), "changed on n1")
		require.Positive(t, f.log.count("the leader's state has diverged"))

		f.start("n3")
		time.Sleep(30 * time.Second)
		require.Equal(t, []string{"old", "more"}, f.machine["n2"].all())
		require.Equal(t, []raft.PeerID{"n1"}, f.verify(f.nodes["n3"]).Diverged)
	})
}

func TestCopyOfADivergedStateOutvotesNobody(t *testing.T) {
	slow.Test(t)
	withDiverged(t, func(t *testing.T, f *fleet) {
		copied := f.machine["n2"]
		copied.mu.Lock()
		copied.commands[0] = "changed on n1"
		copied.mu.Unlock()
		v := f.verify(f.nodes["n3"])
		require.Equal(t, []raft.PeerID{"n1"}, v.Diverged)
		require.Equal(t, []raft.PeerID{"n2", "n3"}, v.Disputed)

		f.stop("n3")
		time.Sleep(5 * time.Second)
		require.Equal(t, []raft.PeerID{"n1"}, f.verify(f.nodes["n2"]).Diverged, "nor in its absence")
	})
}

func TestBackupOfADivergedStateMustBeAskedFor(t *testing.T) {
	slow.Test(t)
	withDiverged(t, func(t *testing.T, f *fleet) {
		for range 2 {
			var b bytes.Buffer
			_, err := f.nodes["n1"].Backup(t.Context(), &b)
			require.ErrorIs(t, err, raft.ErrDiverged)
			require.Zero(t, b.Len())
			_, err = f.nodes["n1"].BackupDiverged(t.Context(), &b)
			require.NoError(t, err)
			require.Contains(t, b.String(), "changed on n1")
			require.NoError(t, snapshot.VerifyExport(&b))
			f.stop("n1")
			f.start("n1")
		}
		_, err := f.nodes["n2"].Backup(t.Context(), io.Discard)
		require.NoError(t, err)
	})
}

type writerFunc func([]byte) (int, error)

func (w writerFunc) Write(p []byte) (int, error) { return w(p) }

func TestDetectedDivergenceAbortsABackupInProgress(t *testing.T) {
	slow.Test(t)
	onFleet(t, 3, digestsIn(0), func(t *testing.T, f *fleet) {
		f.tamper("n1")
		_, err := f.nodes["n1"].Backup(t.Context(), writerFunc(func(p []byte) (int, error) {
			f.verify(f.nodes["n1"])
			return len(p), nil
		}))
		require.ErrorIs(t, err, raft.ErrDiverged)
	})
}
