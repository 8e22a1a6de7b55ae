package node_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	hosts "github.com/jraft-go/jraft/internal/hosttest/fleet"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

func inFleet(t *testing.T, test func(*testing.T, *hosts.Fleet)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { test(t, hosts.New(t)) })
}

// A returning member copies 3 MiB while newer snapshots keep appearing.
func TestSlowCopyEndsAlthoughNewerSnapshotsAppear(t *testing.T) {
	slow.Test(t)
	const slow = 10_000
	for name, limit := range map[string]struct {
		group            int64
		sender, receiver int64
	}{
		"the group's limit":    {group: 32 << 10},
		"the sending Hosts'":   {sender: slow},
		"the receiving Host's": {receiver: slow},
		"that of all Hosts":    {sender: slow, receiver: slow},
	} {
		t.Run(name, func(t *testing.T) {
			inFleet(t, func(t *testing.T, f *hosts.Fleet) {
				f.BeforeHost = func(o *node.HostOptions) {
					o.SnapshotBytesPerSecond = limit.sender
					if o.ID == "c" {
						o.SnapshotBytesPerSecond = limit.receiver
					}
				}
				f.BeforeReplica = func(_ raft.PeerID, o *node.Options, _ *hosts.State) error {
					o.Snapshot = node.SnapshotPolicy{
						Entries: 4, TrailingEntries: 1, Keep: 1, BytesPerSecond: limit.group,
					}
					return nil
				}
				f.Boot("a", "b", "c")
				f.Found("g", "a", "b", "c")
				require.NoError(t, f.Apply("g", "first"))
				f.Stop("c")
				for range 12 {
					require.NoError(t, f.Apply("g", strings.Repeat("x", 256<<10)))
				}
				for i := range 6 {
					require.NoError(t, f.Apply("g", fmt.Sprint(i)))
					time.Sleep(time.Second)
				}
				f.Boot("c")
				began, c := time.Now(), f.Member("c", "g")
				for c.Status().Applied < f.Leader("g").Status().Applied {
					require.Less(t, time.Since(began), 7*time.Minute, "%v", c.Status())
					require.NoError(t, f.Apply("g", "meanwhile"))
					time.Sleep(10 * time.Second)
				}
				require.Greater(t, time.Since(began), time.Minute, "the limit has no effect")
			})
		})
	}
}

// ailing is a state machine without a state, which can be made to hang, or to fail to save.
type ailing struct {
	sick  atomic.Bool
	hangs chan struct{} // nil: it fails to save instead
}

func (a *ailing) Apply(raft.Entry) any {
	if a.hangs != nil && a.sick.Load() {
		<-a.hangs
	}
	return nil
}

func (a *ailing) Snapshot() (fsm.Saver, error) {
	if a.sick.Load() {
		return nil, errors.New("out of order")
	}
	return fsm.Bytes("state"), nil
}

func (a *ailing) Restore(fsm.SnapshotReader) error { return nil }

func TestUnhealthyReplicaHasABoundInTheSharedLog(t *testing.T) {
	slow.Test(t)
	const command, bound = 32 << 10, 1 << 20
	for _, hangs := range []bool{true, false} {
		t.Run(fmt.Sprint("hangs: ", hangs), func(t *testing.T) {
			inFleet(t, func(t *testing.T, f *hosts.Fleet) {
				sick := &ailing{}
				if hangs {
					sick.hangs = make(chan struct{})
				}
				heal := sync.OnceFunc(func() {
					sick.sick.Store(false)
					if hangs {
						close(sick.hangs)
					}
				})
				defer heal()
				f.BeforeReplica = func(id raft.PeerID, o *node.Options, _ *hosts.State) error {
					o.StateMachine = (&ailing{})
					if id == "c" && o.Group == "sick" {
						o.StateMachine = sick
					}
					o.MaxCommandBytes, o.MaxPendingBytes = command, bound
					o.Snapshot = node.SnapshotPolicy{Entries: 8, TrailingEntries: 1, CatchUpBytes: bound}
					return nil
				}
				f.Boot("a", "b", "c")
				f.Found("sick", "a", "b", "c")
				f.Found("well", "b", "c")
				_, err := f.Member("a", "sick").TransferLeadership(within(t, time.Minute), "a")
				require.NoError(t, err)
				sick.sick.Store(true)
				c, verdicts := f.Member("c", "sick"), ""
				for range 4 * bound / command {
					require.NoError(t, f.Apply("sick", strings.Repeat("x", command)))
					time.Sleep(100 * time.Millisecond)
					s := c.Status()
					require.Less(t, int(s.Last+1-s.First), 2*bound/command)
					if s.DiskFull { // one that only fails to save gets the leader's snapshot now and then
						verdicts += fmt.Sprint(f.Process("c").Health())
					}
				}
				require.Contains(t, verdicts, "sick")
				require.Contains(t, verdicts, "has reached its bound")
				require.NoError(t, f.Apply("well", "it needs c"))

				heal()
				time.Sleep(2 * time.Minute)
				_, err = c.Apply(within(t, time.Minute), []byte("well again"))
				require.NoError(t, err)
				require.False(t, c.Status().DiskFull)
			})
		})
	}
}

func TestHostWarnsWhileTheSnapshotsOfAGroupFail(t *testing.T) {
	inFleet(t, func(t *testing.T, f *hosts.Fleet) {
		sick := &ailing{}
		sick.sick.Store(true)
		f.BeforeReplica = func(_ raft.PeerID, o *node.Options, _ *hosts.State) error {
			o.StateMachine, o.Snapshot = sick, node.SnapshotPolicy{Entries: 4}
			return nil
		}
		f.Boot("a")
		f.Found("sick", "a")
		for range 8 {
			require.NoError(t, f.Apply("sick", "x"))
		}
		time.Sleep(30 * time.Second)
		verdict := f.Process("a").Health()
		require.True(t, verdict.OK())
		require.Regexp(t, "sick.*its snapshots fail.*out of order", fmt.Sprint(verdict.Warnings))

		sick.sick.Store(false)
		time.Sleep(2 * time.Minute)
		require.Empty(t, f.Process("a").Health().Warnings)
	})
}

// digesting is a state machine whose digest takes two seconds, and counts the pinned states.
type digesting struct {
	*hosts.State
	pins *gauge
}

type gauge struct {
	sync.Mutex
	now, most int
}

func (g *gauge) add(n int) (most int) {
	g.Lock()
	defer g.Unlock()
	g.now += n
	g.most = max(g.most, g.now)
	return g.most
}

func (d digesting) Digest() (fsm.Saver, error) {
	d.pins.add(1)
	return d, nil
}

func (d digesting) Save(ctx context.Context, _ fsm.SnapshotWriter) error {
	select {
	case <-time.After(2 * time.Second):
	case <-ctx.Done():
	}
	return ctx.Err()
}

func (d digesting) Release() { d.pins.add(-1) }

func TestDigestsOfAHostShareABudget(t *testing.T) {
	slow.Test(t)
	// A comparison captures a state twice, to see that its digest is stable.
	const runs = 2
	start := func(f *hosts.Fleet, interval time.Duration) (groups []raft.GroupID, pins *gauge) {
		pins = &gauge{}
		f.BeforeReplica = func(id raft.PeerID, o *node.Options, s *hosts.State) error {
			o.StateMachine, o.VerifyInterval = digesting{s, &gauge{}}, interval
			if id == "a" {
				o.StateMachine = digesting{s, pins}
			}
			return nil
		}
		f.Boot("a", "b", "c")
		for i := range 20 {
			groups = append(groups, raft.GroupID(fmt.Sprint("g", i)))
			f.Found(groups[i], "a", "b", "c")
		}
		time.Sleep(10 * time.Second)
		return groups, pins
	}
	requireAgreed := func(t *testing.T, f *hosts.Fleet, groups []raft.GroupID) {
		for _, g := range groups {
			require.Len(t, f.Leader(g).Status().Configuration.Verification.Agreed, 3, g)
		}
	}
	t.Run("all are verified at once, and again for a process that was away", func(t *testing.T) {
		inFleet(t, func(t *testing.T, f *hosts.Fleet) {
			groups, pins := start(f, 0)
			f.Stop("c")
			time.Sleep(5 * time.Second)
			errs := make(chan error)
			for _, g := range groups {
				go func() {
					_, err := f.Member("b", g).Verify(within(t, time.Minute))
					errs <- err
				}()
			}
			for range groups {
				require.NoError(t, <-errs)
			}
			f.Boot("c")
			time.Sleep(time.Minute)
			requireAgreed(t, f, groups)
			require.Equal(t, 4*runs, pins.add(0))
		})
	})
	t.Run("by the schedule", func(t *testing.T) {
		inFleet(t, func(t *testing.T, f *hosts.Fleet) {
			groups, pins := start(f, 20*time.Second)
			time.Sleep(time.Minute)
			requireAgreed(t, f, groups)
			require.LessOrEqual(t, pins.add(0), 3*4*runs)
		})
	})
}

func TestHalfAnUpgradeOfHostsIsRolledBack(t *testing.T) {
	slow.Test(t)
	for _, earlier := range []uint32{0, 1} {
		t.Run(fmt.Sprint("from version ", earlier), func(t *testing.T) {
			inFleet(t, func(t *testing.T, f *hosts.Fleet) {
				upgraded := map[raft.PeerID]uint32{}
				f.BeforeReplica = func(id raft.PeerID, o *node.Options, _ *hosts.State) error {
					o.Version = earlier + upgraded[id]
					return nil
				}
				run := func(version uint32, ids ...raft.PeerID) {
					for _, id := range ids {
						f.Stop(id)
						upgraded[id] = version
						p := f.Open(id)
						for g := range p.Stored() {
							_, err := p.StartReplica(node.Options{Group: g})
							require.NoError(t, err, "%s on %s", g, id)
							time.Sleep(3 * time.Second)
						}
						time.Sleep(20 * time.Second)
					}
				}
				f.Boot("a", "b", "c", "d")
				f.Found("abc", "a", "b", "c")
				f.Found("cd", "c", "d")
				time.Sleep(10 * time.Second)

				run(1, "a", "b", "c")
				require.True(t, f.Leader("abc").Status().Sleeping, "it may have to wait for days")
				_, err := f.Leader("abc").Apply(within(t, time.Minute), nil, node.NeedsVersion(earlier+1))
				require.ErrorContains(t, err, "runs the earlier program")
				if earlier > 0 {
					f.Found("new", "a", "b", "c")
					_, err = f.Member("a", "new").Apply(within(t, time.Minute), nil, node.NeedsVersion(earlier))
					require.NoError(t, err)
				}
				run(0, "c", "a")

				run(1, "a", "c", "d")
				for _, g := range []raft.GroupID{"abc", "cd"} {
					require.Equal(t, earlier+1, f.Leader(g).Status().Configuration.Version, g)
				}
			})
		})
	}
}
