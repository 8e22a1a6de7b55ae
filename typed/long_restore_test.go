package typed_test

import (
	"bytes"
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/kv/kvtest"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

const (
	crates = 20
	// decodes is how often one pass over the backup calls UnmarshalBinary.
	decodes = 2 * crates
	// crateTime is how long UnmarshalBinary takes. So a backup takes longer than members wait for an orphaned restore.
	crateTime = time.Second
	loadTime  = decodes * crateTime
)

// crate is a large value that is slow to decode. It begins with the name of its test.
type crate string

// wharfGroups maps the name of a test to its *wharfGroup.
var wharfGroups sync.Map

func (c crate) MarshalBinary() ([]byte, error) { return []byte(c), nil }

func (c *crate) UnmarshalBinary(b []byte) error {
	*c = crate(b)
	test, _, _ := bytes.Cut(b, []byte(" "))
	if g, ok := wharfGroups.Load(string(test)); ok {
		return g.(*wharfGroup).decode()
	}
	return nil
}

type wharf struct {
	Crates typed.Map[int, crate]
	Visits int
}

var (
	wharfApp  = typed.New[wharf]()
	fillWharf = typed.Command(wharfApp, "fill", func(d *wharf, _ raft.Entry, test string) (none, error) {
		for i := range crates {
			d.Crates.Set(i, crate(test+strings.Repeat(" ", 32<<10)))
		}
		return none{}, nil
	})
	clearWharf = typed.Command(wharfApp, "clear", func(d *wharf, _ raft.Entry, _ none) (none, error) {
		for i := range crates {
			d.Crates.Delete(i)
		}
		return none{}, nil
	})
	visitWharf = typed.Command(wharfApp, "visit", func(d *wharf, _ raft.Entry, _ none) (int, error) {
		d.Visits++
		return d.Visits, nil
	})
	countCrates = typed.Query(wharfApp, "count", func(d *wharf, _ none) (int, error) { return d.Crates.Len(), nil })
)

// wharfGroup is a crew of three members with an empty wharf, and a backup of a full one.
type wharfGroup struct {
	*crew
	backup []byte
	// decoded counts the calls of UnmarshalBinary.
	decoded atomic.Int64
	// fault, if set, is called for the first crate after the backup's check. The leader decodes that crate, because it
	// learns first of each commit.
	fault func() error
}

func newWharfGroup(t *testing.T, machine func() fsm.StateMachine, onDisk bool) *wharfGroup {
	t.Cleanup(func() { wharfGroups.Delete(t.Name()) })
	g := &wharfGroup{crew: newCrew(t, 3, 2*time.Millisecond)}
	if onDisk {
		g.disks = map[int]*kvtest.Disk{0: {}, 1: {}, 2: {}}
	}
	g.start(machine, 0, 1, 2)
	n := g.leader()
	must(fillWharf.Do(t.Context(), n, t.Name()))
	var backup bytes.Buffer
	must(n.Backup(t.Context(), &backup))
	g.backup = backup.Bytes()
	must(clearWharf.Do(t.Context(), n, none{}))
	// With these snapshots, a restart decodes no crate.
	g.requireCrates(0)
	for _, n := range g.nodes {
		must(n.Snapshot(t.Context()))
	}
	wharfGroups.Store(t.Name(), g)
	return g
}

func (g *wharfGroup) decode() error {
	if g.decoded.Add(1) == decodes+1 && g.fault != nil {
		return g.fault()
	}
	time.Sleep(crateTime)
	return nil
}

func (g *wharfGroup) leader() *node.Node {
	id := must(g.nodes[0].WaitLeader(g.t.Context())).ID
	return g.nodes[slices.IndexFunc(g.peers, func(p raft.Peer) bool { return p.ID == id })]
}

func (g *wharfGroup) follower() *node.Node { return g.nodes[(slices.Index(g.nodes, g.leader())+1)%3] }

// awaitLoad returns when the members are in the middle of loading the backup.
func (g *wharfGroup) awaitLoad() {
	for g.decoded.Load() < 2*decodes {
		time.Sleep(crateTime)
	}
}

// requireAborted checks that the members have kept their state, have stopped decoding, and have no rest of the backup.
func (g *wharfGroup) requireAborted() {
	g.t.Helper()
	// The decoder may have read a few crates ahead.
	time.Sleep(loadTime / 8)
	decoded := g.decoded.Load()
	time.Sleep(loadTime)
	require.Equal(g.t, decoded, g.decoded.Load())
	require.Less(g.t, decoded, int64(4*decodes))
	must(visitWharf.Do(g.t.Context(), g.leader(), none{}))
	g.requireCrates(0)
	for id, n := range g.nodes {
		must(n.Snapshot(g.t.Context()))
		require.Empty(g.t, must(filepath.Glob(filepath.Join(g.dirs[id], "*", "new-staged-*"))))
	}
	for _, disk := range g.disks {
		require.Less(g.t, disk.Entries(), crates/2)
	}
}

// restore begins to restore the backup through n.
func (g *wharfGroup) restore(ctx context.Context, n *node.Node) <-chan error {
	done := make(chan error, 1)
	go func() { done <- n.Restore(ctx, bytes.NewReader(g.backup)) }()
	return done
}

func (g *wharfGroup) requireCrates(want int) {
	g.t.Helper()
	for id, n := range g.nodes {
		require.Equal(g.t, want, must(countCrates.Do(g.t.Context(), n, none{})), id)
	}
}

// callDuring writes and reads through every member until the restore has succeeded. It requires that all calls succeed
// without an election, and returns the duration of the slowest.
func (g *wharfGroup) callDuring(restore <-chan error) (slowest time.Duration) {
	term, ctx := g.leader().Status().Term, g.t.Context()
	var callers sync.WaitGroup
	var mu sync.Mutex
	for _, n := range g.nodes {
		callers.Go(func() {
			for len(restore) == 0 {
				time.Sleep(900 * time.Millisecond)
				begun := time.Now()
				_, err := visitWharf.Do(ctx, n, none{})
				if err == nil {
					_, err = countCrates.Do(ctx, n, none{})
				}
				if err != nil {
					g.t.Error(err)
				}
				mu.Lock()
				slowest = max(slowest, time.Since(begun))
				mu.Unlock()
			}
		})
	}
	callers.Wait()
	require.NoError(g.t, <-restore)
	g.requireCrates(crates)
	require.Equal(g.t, term, g.leader().Status().Term)
	return slowest
}

// The library can't know what a wrapper does with a backup, so commands wait while the wrapper restores one.
func TestAtomicCommandsOutwaitALongRestore(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		g := newWharfGroup(t, func() fsm.StateMachine { return wrapper{wharfApp.NewMachine()} }, false)
		require.Greater(t, g.callDuring(g.restore(t.Context(), g.leader())), loadTime/2)
	})
}

// inWharfGroups runs a test with states in memory, and on disk.
func inWharfGroups(t *testing.T, test func(*testing.T, *wharfGroup)) {
	for _, storage := range []string{"memory", "disk"} {
		bubble.Run(t, storage, func(t *testing.T) { test(t, newWharfGroup(t, wharfApp.NewMachine, storage == "disk")) })
	}
}

func TestCallsGoOnDuringALongRestore(t *testing.T) {
	slow.Test(t)
	for name, through := range map[string]func(*wharfGroup) *node.Node{"leader": (*wharfGroup).leader, "follower": (*wharfGroup).follower} {
		t.Run(name, func(t *testing.T) {
			inWharfGroups(t, func(t *testing.T, g *wharfGroup) {
				require.Less(t, g.callDuring(g.restore(t.Context(), through(g))), crateTime)
				require.EqualValues(t, 4*decodes, g.decoded.Load(), "one check, and one load on each member")
			})
		})
	}
}

func TestLongLoadIsNoOrphan(t *testing.T) {
	slow.Test(t)
	inWharfGroups(t, func(t *testing.T, g *wharfGroup) {
		restore := g.restore(t.Context(), g.leader())
		for g.decoded.Load() <= decodes {
			time.Sleep(crateTime)
		}
		// Only a member that wants a snapshot aborts a restore.
		for g.decoded.Load() < 4*decodes-6 {
			_, err := g.follower().Snapshot(t.Context())
			require.ErrorIs(t, err, raft.ErrBusy)
			time.Sleep(crateTime)
		}
		require.NoError(t, <-restore)
		g.requireCrates(crates)
	})
}

func TestCanceledRestoreEndsTheCheckAndTheLoad(t *testing.T) {
	slow.Test(t)
	inWharfGroups(t, func(t *testing.T, g *wharfGroup) {
		for _, patience := range []time.Duration{loadTime / 4, loadTime + loadTime/4} {
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			begun := time.Now()
			err := <-g.restore(ctx, g.follower())
			cancel()
			require.Equal(t, patience, time.Since(begun))
			require.ErrorIs(t, err, context.DeadlineExceeded)
			require.Equal(t, raft.NotAppended, raft.OutcomeOf(err))
			g.requireAborted()
		}
		require.NoError(t, <-g.restore(t.Context(), g.follower()))
		g.requireCrates(crates)
	})
}

func TestLoadOfAnOrphanedRestoreIsDiscarded(t *testing.T) {
	slow.Test(t)
	inWharfGroups(t, func(t *testing.T, g *wharfGroup) {
		sender := slices.Index(g.nodes, g.follower())
		restore := g.restore(t.Context(), g.nodes[sender])
		g.awaitLoad()
		begun := time.Now()
		g.stop(sender)
		require.Less(t, time.Since(begun), loadTime/8, "a stop cancels the load")
		require.Equal(t, raft.NotAppended, raft.OutcomeOf(<-restore))
		g.restart(sender)
		for {
			if _, err := g.leader().Snapshot(t.Context()); err == nil {
				break
			}
			time.Sleep(crateTime)
		}
		g.decoded.Store(0)
		g.requireAborted()
	})
}

func TestRestoreOutlastsARestartOfTheLeaderDuringTheLoad(t *testing.T) {
	slow.Test(t)
	inWharfGroups(t, func(t *testing.T, g *wharfGroup) {
		old, sender := slices.Index(g.nodes, g.leader()), g.follower()
		restore := g.restore(t.Context(), sender)
		g.awaitLoad()
		must(visitWharf.Do(t.Context(), sender, none{}))
		g.restart(old)
		require.NoError(t, <-restore)
		require.Equal(t, 1, must(visitWharf.Do(t.Context(), sender, none{})), "the visit is lost with the old state")
		g.requireCrates(crates)
		require.Len(t, must(sender.Verify(t.Context())).Agreed, 3)

		for id := range g.nodes {
			g.restart(id)
		}
		g.requireCrates(crates)
	})
}

func TestFailedLoadOfTheSenderAbortsTheRestore(t *testing.T) {
	slow.Test(t)
	inWharfGroups(t, func(t *testing.T, g *wharfGroup) {
		g.fault = func() error { panic("no memory") }
		err := <-g.restore(t.Context(), g.leader())
		require.ErrorContains(t, err, "no memory")
		require.Equal(t, raft.NotAppended, raft.OutcomeOf(err))
		g.requireAborted()
	})
}

func TestFailedLoadOfAnotherMemberIsRepeatedAtTheLastChunk(t *testing.T) {
	slow.Test(t)
	inWharfGroups(t, func(t *testing.T, g *wharfGroup) {
		g.fault = func() error { return errors.New("no memory") }
		require.Greater(t, g.callDuring(g.restore(t.Context(), g.follower())), loadTime/2)
	})
}

func TestHungLoadDeposesTheLeader(t *testing.T) {
	slow.Test(t)
	inWharfGroups(t, func(t *testing.T, g *wharfGroup) {
		hang, release := context.WithTimeout(t.Context(), 4*loadTime)
		defer release()
		g.fault = func() error {
			<-hang.Done()
			return nil
		}
		old, sender := g.leader().Status().ID, g.follower()
		require.NoError(t, <-g.restore(hang, sender))
		time.Sleep(10 * time.Second)
		require.NotEqual(t, old, must(sender.WaitLeader(t.Context())).ID)
		must(visitWharf.Do(t.Context(), sender, none{}))
		release()
		g.requireCrates(crates)
	})
}
