package node_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

var errOtherVersion = errors.New("written by another version")

// picky is a state machine that judges a snapshot when it has restored it already.
type picky struct {
	*journal
	judge func(isBackup bool) error
}

func (p picky) Restore(r fsm.SnapshotReader) error {
	before, _ := database{p.journal}.Applied()
	if err := p.journal.Restore(r); err != nil {
		return err
	}
	p.mu.Lock()
	p.last = r.Meta().Last.Index
	p.disorder = p.disorder || p.last <= before
	p.mu.Unlock()
	return p.judge(len(p.all()) == 3)
}

type pickyDatabase struct{ picky }

func (p pickyDatabase) Applied() (raft.Index, error) { return database{p.journal}.Applied() }

// trialGroup has applied five commands, and has a backup of the first three.
type trialGroup struct {
	*cluster
	file  []byte
	judge atomic.Pointer[func(raft.PeerID) error]
}

// onBackup says what state machines do when they have restored the backup.
func (g *trialGroup) onBackup(f func(raft.PeerID) error) { g.judge.Store(&f) }

func (g *trialGroup) restore(id raft.PeerID) error {
	return g.nodes[id].Restore(within(g.t, time.Minute), bytes.NewReader(g.file))
}

// restart also starts a member that has failed.
func (g *trialGroup) restart(id raft.PeerID) {
	_ = g.nodes[id].Stop(within(g.t, time.Minute))
	g.start(id)
}

// inTrialGroups runs a test with states in memory, and with databases.
func inTrialGroups(t *testing.T, test func(*testing.T, *trialGroup)) {
	for _, durable := range []bool{false, true} {
		t.Run(fmt.Sprint("durable=", durable), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, newTrialGroup(t, durable)) })
		})
	}
}

func newTrialGroup(t *testing.T, durable bool) *trialGroup {
	g, kept, stores := &trialGroup{}, map[raft.PeerID]*journal{}, boltStores(t)
	g.cluster = newCluster(t, 3, func(o *node.Options) {
		stores(o)
		o.Logger = slog.New(slog.DiscardHandler)
		if kept[o.ID] == nil || !durable {
			kept[o.ID] = &journal{}
		}
		p := picky{kept[o.ID], func(isBackup bool) error {
			if judge := g.judge.Load(); isBackup && judge != nil {
				return (*judge)(o.ID)
			}
			return nil
		}}
		o.StateMachine = p
		if durable {
			o.StateMachine = pickyDatabase{p}
		}
	})
	g.write(g.leader(), 0, 3)
	g.file = g.backup(g.leader())
	g.write(g.leader(), 3, 5)
	g.converge()
	return g
}

func TestUnreadableBackupChangesNothing(t *testing.T) {
	slow.Test(t)
	inTrialGroups(t, func(t *testing.T, g *trialGroup) {
		g.onBackup(func(raft.PeerID) error { return errOtherVersion })
		for _, n := range []*node.Node{g.leader(), g.follower()} {
			err := g.restore(n.Status().ID)
			refused(t, err, errOtherVersion, raft.NotAppended)
			require.ErrorIs(t, err, raft.ErrFormat)
			require.Len(t, g.converge(), 5)
		}
		g.write(g.leader(), 5, 6)

		g.judge.Store(nil) // a program that can read it replays the same log
		for _, p := range g.peers {
			g.restart(p.ID)
		}
		require.Len(t, g.converge(), 6)
		require.NoError(t, g.restore("n1"))
		require.Len(t, g.converge(), 3)
		require.True(t, g.machine["n1"].inOrder(), "the indexes that it sees keep rising")
	})
}

func TestTrialAmongCommandsLosesNone(t *testing.T) {
	slow.Test(t)
	inTrialGroups(t, func(t *testing.T, g *trialGroup) {
		g.onBackup(func(raft.PeerID) error { return errOtherVersion })
		n := g.follower()
		var writers sync.WaitGroup
		for w := 1; w <= 8; w++ {
			writers.Go(func() { g.write(n, 20*w, 20*w+20) })
		}
		for range 3 {
			refused(t, g.restore(n.Status().ID), errOtherVersion, raft.NotAppended)
		}
		writers.Wait()
		require.Len(t, g.converge(), 5+8*20)
	})
}

func TestNoReadSeesABackupOnTrial(t *testing.T) {
	slow.Test(t)
	inTrialGroups(t, func(t *testing.T, g *trialGroup) {
		n := g.follower()
		m := g.machine[n.Status().ID]
		holding, release := make(chan struct{}), make(chan struct{})
		g.onBackup(func(raft.PeerID) error {
			close(holding)
			<-release
			return nil
		})
		ctx, cancel := context.WithCancel(t.Context())
		var wait func() error
		seen, err := node.Query(t.Context(), n, func() ([]string, error) {
			wait = restoring(ctx, n, g.file)
			time.Sleep(2 * time.Second)
			_, err := n.Read(within(t, time.Minute)) // the trial gives way, or both would wait
			return m.all(), err
		})
		require.NoError(t, err)
		require.Len(t, seen, 5)
		<-holding
		_, err = node.Query(within(t, time.Second), n, func() ([]string, error) { return m.all(), nil },
			node.Mode(node.Stale))
		require.ErrorIs(t, err, context.DeadlineExceeded)
		for _, mode := range []node.ReadMode{node.ReadIndex, node.Lease, node.Stale} {
			_, err := n.Read(within(t, time.Second), node.Mode(mode))
			require.ErrorIs(t, err, context.DeadlineExceeded)
		}
		g.write(g.leader(), 5, 7)

		cancel()
		refused(t, wait(), context.Canceled, raft.NotAppended)
		close(release)
		require.Len(t, g.converge(), 7)
	})
}

func TestDirectReaderHasAnElectionTimeoutBeforeATrial(t *testing.T) {
	slow.Test(t)
	inTrialGroups(t, func(t *testing.T, g *trialGroup) {
		n := g.follower()
		g.onBackup(func(raft.PeerID) error {
			time.Sleep(2 * time.Second)
			return errOtherVersion
		})
		_, err := n.Read(within(t, time.Minute))
		require.NoError(t, err)

		wait := restoring(t.Context(), n, g.file)
		time.Sleep(electionTimeout - time.Millisecond)

		require.Len(t, g.machine[n.Status().ID].all(), 5)
		refused(t, wait(), errOtherVersion, raft.NotAppended)
	})
}

func TestMemberThatEndsInATrialGetsItsStateBack(t *testing.T) {
	slow.Test(t)
	inTrialGroups(t, func(t *testing.T, g *trialGroup) {
		g.onBackup(func(raft.PeerID) error { panic(errOtherVersion) })
		refused(t, g.restore("n2"), raft.ErrFailed, raft.NotAppended)
		require.Len(t, g.machine["n2"].all(), 3)
		g.restart("n2")
		require.Len(t, g.converge(), 5)
	})
}

func TestDatabaseLeftByATrialIsNeverUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTrialGroup(t, true)
		g.onBackup(func(raft.PeerID) error { panic(errOtherVersion) })
		refused(t, g.restore("n2"), raft.ErrFailed, raft.NotAppended)
		g.damage("n2", g.nodes["n2"].Status().Snapshot.Last)
		g.restart("n2")
		_, err := g.nodes["n2"].Read(within(t, time.Minute))
		require.ErrorContains(t, err, "holds a backup that this member was trying")
	})
}

func TestMemberThatAloneCannotRestoreStops(t *testing.T) {
	slow.Test(t)
	inTrialGroups(t, func(t *testing.T, g *trialGroup) {
		g.machine["n3"].restoring = func(fsm.SnapshotReader) error { return io.ErrShortWrite }
		require.NoError(t, g.restore("n1"))
		_, err := g.nodes["n3"].Read(within(t, time.Minute))
		require.ErrorIs(t, err, io.ErrShortWrite)
		g.machine["n3"].restoring = nil
		g.restart("n3")
		require.Len(t, g.converge(), 3)
	})
}

func TestTrialRestoreRequiresASnapshotOfOwnState(t *testing.T) {
	slow.Test(t)
	inTrialGroups(t, func(t *testing.T, g *trialGroup) {
		g.machine["n1"].pinning = func() error { return raft.ErrDiskFull }
		refused(t, g.restore("n1"), raft.ErrDiskFull, raft.NotAppended)
		require.Zero(t, g.machine["n1"].restores.Load())
		require.Len(t, g.converge(), 5)
	})
}

type checking struct {
	*journal
	verdicts chan error
}

func (c checking) CheckBackup(fsm.SnapshotReader) error { return <-c.verdicts }

func TestBackupCheckerReplacesTheTrial(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := checking{&journal{}, make(chan error, 1)}
		c, old, backup := groupWithBackup(t, 1, func(o *node.Options) { o.StateMachine = m })
		m.verdicts <- errOtherVersion
		refused(t, restoring(t.Context(), c.leader(), backup)(), errOtherVersion, raft.NotAppended)
		m.verdicts <- nil
		require.NoError(t, restoring(t.Context(), c.leader(), backup)())
		require.Equal(t, old, c.converge())
		require.EqualValues(t, 1, m.restores.Load())
		require.EqualValues(t, 1, m.pins.Load(), "only for the backup")
	})
}

func TestWrongFileIsRefusedByItsHead(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, _, backup := groupWithBackup(t, 1, func(o *node.Options) { o.Cluster = "other" })
		for name, test := range map[string]struct {
			head []byte
			is   error
		}{
			"no backup":       {nil, raft.ErrCorrupt},
			"another cluster": {backupOfTen(t), raft.ErrWrongCluster},
			"no end":          {backup, raft.ErrCorrupt},
		} {
			const size = 64 << 20
			rest := &io.LimitedReader{R: rand.NewChaCha8([32]byte{}), N: size}
			err := c.leader().Restore(t.Context(), io.MultiReader(bytes.NewReader(test.head), rest))
			refused(t, err, test.is, raft.NotAppended)
			require.Less(t, size-rest.N, int64(1<<10), name)
		}
	})
}
