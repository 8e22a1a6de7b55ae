package slowness

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// crowd runs callers that pause for a random time after each write, and returns their writes a second. Each write goes through the
// machine that through returns for its caller. No write may fail.
func crowd(t *testing.T, d time.Duration, callers int, pause time.Duration, through func(caller int) *machine) float64 {
	var running sync.WaitGroup
	var done atomic.Int64
	end := time.Now().Add(d)
	for i := range callers {
		running.Go(func() {
			random := rand.New(rand.NewPCG(1, uint64(i)))
			for {
				time.Sleep(min(time.Duration(random.ExpFloat64()*float64(pause)), time.Until(end)))
				if !time.Now().Before(end) {
					return
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				assert.NoError(t, through(i).write(ctx))
				cancel()
				done.Add(1)
			}
		})
	}
	running.Wait()
	return float64(done.Load()) / d.Seconds()
}

func spreadOver(machines ...*machine) func(int) *machine {
	return func(caller int) *machine { return machines[caller%len(machines)] }
}

// followLeader sends each write to the leader, as package client does.
func followLeader(machines ...*machine) func(int) *machine {
	return func(int) *machine { return machines[max(slices.IndexFunc(machines, (*machine).leads), 0)] }
}

// A healthy database is busy for most of the time too, and a slow one gets larger batches. So both take as long for an entry.
func TestDatabaseThatCommitsSlowlyIsFound(t *testing.T) {
	slow.Test(t)
	for _, commit := range []time.Duration{12 * ms, 50 * ms, 400 * ms} {
		bubble.Run(t, commit.String(), func(t *testing.T) {
			sick, others := start(t, isDatabase)
			callers, term := followLeader(sick, others[0], others[1]), sick.node.Status().Term
			before := crowd(t, 2*time.Second, 16, 40*ms, callers)

			sick.perCommit.set(commit)
			crowd(t, 10*time.Second, 16, 40*ms, callers)
			require.GreaterOrEqual(t, crowd(t, 20*time.Second, 16, 40*ms, callers), 0.9*before)
			require.Contains(t, warnings(others...), "n1 slow: its state machine")
			require.Equal(t, term+1, sick.node.Status().Term)
		})
	}
}

// The trials take half of the leader's time, so the commands themselves never keep it busy for more than the other half.
func TestSlowAtomicLeaderHandsOver(t *testing.T) {
	slow.Test(t)
	for name, callers := range map[string]int{"one caller": 1, "eight callers": 8} {
		bubble.Run(t, name, func(t *testing.T) {
			sick, others := start(t, isTyped)
			sick.perRun.set(2 * ms * time.Duration(min(callers, 2)))
			crowd(t, 10*time.Second, callers, time.Duration(callers-1)*3*ms, spreadOver(others[0]))
			require.False(t, sick.leads())
		})
	}
}

// inRegions puts n1 at round trips of 30 and 80 ms from the others, which are 90 ms apart.
func inRegions(_ *testing.T, m *machine, _ *node.Options) {
	distance := map[raft.PeerID]time.Duration{"n1": 5 * ms, "n2": 10 * ms, "n3": 35 * ms}
	for _, p := range peers {
		d := distance[m.ID] + distance[p.ID]
		m.network.SetLink(m.Addr, p.Addr, transport.Link{DelayMin: d, DelayMax: d})
	}
}

func TestFasterDatabaseFarAwayDoesNotTakeOver(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		leader, others := start(t, isDatabase, inRegions)
		others[1].perCommit.set(300 * time.Microsecond)
		term := leader.node.Status().Term
		crowd(t, 15*time.Second, 30, 40*ms, spreadOver(leader))
		require.Equal(t, term, leader.node.Status().Term)
	})
}

func TestSlowLinksAmongRegionsAreLeft(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		sick, others := start(t, inRegions)
		load(t, 3*time.Second, others)
		sick.setLinks(far)
		load(t, 10*time.Second, others)
		require.False(t, sick.leads())
		require.NotContains(t, warnings(others...), "n2 slow", "n2 has only lost its nearest voter")
	})
}

// Without a priority, nothing says that the callers are nearer to the leader than to the others.
func TestBackloggedLeaderAmongRegionsHandsOver(t *testing.T) {
	slow.Test(t)
	apart := func(_ *testing.T, m *machine, o *node.Options) {
		m.setLinks(transport.Link{DelayMin: 30 * ms, DelayMax: 30 * ms})
	}
	for _, follows := range []bool{true, false} {
		bubble.Run(t, fmt.Sprint("callers follow: ", follows), func(t *testing.T) {
			sick, others := start(t, apart)
			_, err := sick.node.ChangePeers(t.Context(), node.SetPriority(sick.ID, 0))
			require.NoError(t, err)
			callers, term := spreadOver(sick), sick.node.Status().Term
			if follows {
				callers = followLeader(sick, others[0], others[1])
			}
			sick.perRun.set(12 * ms)
			crowd(t, 25*time.Second, 20, 100*ms, callers)
			require.Greater(t, sick.node.Status().Term, term)
			require.LessOrEqual(t, sick.node.Status().Term, term+2)
			require.Equal(t, !follows, sick.leads(), "callers that stay are better off with their own member")
		})
	}
}

// Every commit needs one of the two slow disks, whoever leads.
func TestTwoSlowDisksMoveNothing(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		leader, others := start(t)
		defer leader.recover()
		defer others[1].recover()
		leader.perSync.set(2730 * ms)
		others[1].perSync.set(2730 * ms)
		crowd(t, time.Minute, 1, time.Second, spreadOver(others[0]))
		require.Zero(t, leader.transfers.Load())
	})
}

// The job's queries follow each other without a pause, and most of them begin while a command is being applied.
func TestLeadersJobIsNotCanceled(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		leader, others := start(t)
		for _, m := range []*machine{leader, others[0], others[1]} {
			m.perRun.set(5 * ms)
		}
		var job sync.WaitGroup
		defer job.Wait()
		job.Go(func() {
			assert.NoError(t, leader.node.WhileLeading(t.Context(), func(ctx context.Context, _ raft.Term) error {
				for range 75 {
					_, err := node.Query(ctx, leader.node, func() (int, error) { leader.holdLock(200 * ms); return 0, nil })
					assert.NoError(t, err)
				}
				return nil
			}))
		})
		crowd(t, 25*time.Second, 50, time.Second, spreadOver(leader, others[0], others[1]))
		require.Zero(t, leader.transfers.Load())
		require.NotContains(t, warnings(leader), " slow: ")
	})
}
