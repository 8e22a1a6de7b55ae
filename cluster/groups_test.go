package cluster

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

func TestCreateAndDeleteOnAnyProcess(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 5)
		require.NoError(t, r.up["n5"].Create(r.minute(), "acme"))
		_, err := tallyAdd.Do(r.minute(), r.replica("acme"), 7)
		require.NoError(t, err)

		require.NoError(t, r.up["n1"].Create(r.minute(), "acme"))
		sum, err := tallySum.Do(r.minute(), r.replica("acme"), struct{}{})
		require.NoError(t, err)
		require.Equal(t, 7, sum, "a repeated Create keeps the state")
		names, err := r.up["n4"].Groups(r.minute())
		require.NoError(t, err)
		require.Equal(t, []string{"acme"}, names)
		id := r.up["n4"].dir.group("acme").ID
		require.Len(t, r.holders(id), 3)

		require.NoError(t, r.up["n4"].Delete(r.minute(), "acme"))
		require.NoError(t, r.up["n2"].Delete(r.minute(), "acme"))
		_, err = r.up["n3"].resolve(r.minute(), "acme")
		require.ErrorIs(t, err, ErrNoGroup)
		r.eventually("all replicas are gone", func() bool { return len(r.holders(id)) == 0 })
	})
}

func TestCreatesOfOneNameMakeOneGroup(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 4)
		var calls sync.WaitGroup
		for _, c := range r.up {
			calls.Go(func() { assert.NoError(t, c.Create(t.Context(), "acme")) })
		}
		calls.Wait()
		require.Len(t, r.storedIDs(), 1)
	})
}

func TestABurstOfCreations(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		const groups = maxFoundings + 20
		r := newRig(t, 3)
		c, ctx := r.up["n1"], r.minute()
		var calls sync.WaitGroup
		for i := range groups {
			calls.Go(func() { assert.NoError(t, c.Create(ctx, fmt.Sprint("g", i))) })
		}
		calls.Wait()
		require.Len(t, r.storedIDs(), groups)
		require.Empty(t, c.dir.waiters)
	})
}

func TestNewGroupsAreSpreadOverZonesAndProcesses(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 6)
		for i := range 4 {
			require.NoError(t, r.up["n1"].Create(r.minute(), fmt.Sprint("g", i)))
		}
		s := r.state("n1")
		for g := range s.Groups() {
			var zones []string
			for _, id := range r.holders(g.ID) {
				zones = append(zones, r.up[id].opts.Zone)
			}
			require.ElementsMatch(t, []string{"z1", "z2", "z3"}, zones)
		}
		for _, id := range r.ids() {
			require.Equal(t, 2, s.Load(id))
		}
	})
}

func TestAProcessThatMissedADeletionDropsItsReplica(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 3)
		old := r.createWith("acme", 41)
		_, err := r.member("n3", old).Snapshot(r.minute())
		require.NoError(t, err)
		folders, err := filepath.Glob(filepath.Join(r.dirs["n3"], "groups", "*"))
		require.NoError(t, err)
		require.Len(t, folders, 1)
		r.kill("n3")

		require.NoError(t, r.up["n1"].Delete(r.minute(), "acme"))
		require.NoError(t, r.up["n2"].Create(r.minute(), "acme"))
		require.Zero(t, r.sum("acme"), "the new group is empty")

		r.start("n3")
		r.eventually("the old replica is gone", func() bool { return len(r.holders(old)) == 0 })
		time.Sleep(time.Second)
		require.NoDirExists(t, folders[0])
		require.Zero(t, r.sum("acme"))
	})
}

func TestANameIsNotFreeWhileItsGroupHasAMajority(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 5)
		id, away := r.createOnLearners()
		r.net.Partition([]string{rigAddr(away[0]), rigAddr(away[1])})
		c := r.leader()

		err := c.Delete(r.within(20*time.Second), "acme")
		require.ErrorContains(t, err, "has not ended")
		require.Equal(t, raft.Committed, raft.OutcomeOf(err))
		_, err = tallyAdd.Do(r.minute(), r.member(away[0], id), 1)
		require.NoError(t, err, "the two that know of no deletion still serve")
		err = c.Create(r.within(5*time.Second), "acme")
		require.ErrorContains(t, err, "not deleted yet")
		require.Equal(t, raft.NotAppended, raft.OutcomeOf(err))
		_, err = c.resolve(r.within(time.Second), "acme")
		require.ErrorContains(t, err, "being deleted")
		require.NotErrorIs(t, err, ErrNoGroup)

		r.net.Heal()
		require.NoError(t, c.Create(r.minute(), "acme"), "the deletion ends without another call")
		r.eventually("the old replicas are gone", func() bool { return len(r.holders(id)) == 0 })
		require.Zero(t, r.sum("acme"))
	})
}

func TestCreateWaitsForEnoughProcesses(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 0)
		c := r.start("n1")
		err := c.Create(r.within(10*time.Second), "acme")
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorContains(t, err, "has not found its cluster: a founding needs 2 seeds")
		require.Equal(t, raft.NotAppended, raft.OutcomeOf(err))

		r.start("n2")
		r.start("n3")
		require.NoError(t, c.Create(r.minute(), "acme"))
	})
}

func TestCreateRefusesMoreGroupsThanFit(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 3, func(h *node.HostOptions, _ *Options) { h.MaxGroups = 2 })
		c := r.up["n2"]
		require.NoError(t, c.Create(r.minute(), "a"))
		require.NoError(t, c.Create(r.minute(), "b"))

		err := c.Create(r.minute(), "c")
		require.ErrorIs(t, err, node.ErrTooManyGroups)
		require.ErrorContains(t, err, "room for 2")
		require.Equal(t, raft.NotAppended, raft.OutcomeOf(err))
		require.NoError(t, c.Create(r.minute(), "b"), "a group that exists needs no room")

		require.NoError(t, c.Delete(r.minute(), "a"))
		require.NoError(t, c.Create(r.minute(), "c"))
	})
}

func TestNames(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		var configured sync.Map
		r := newRig(t, 3, func(_ *node.HostOptions, o *Options) {
			o.Configure = func(name string, _ *node.Options) { configured.Store(name, true) }
		})
		c := r.up["n1"]
		for _, name := range []string{"", "a/b", "ä", strings.Repeat("x", 49)} {
			err := c.Create(r.minute(), name)
			require.ErrorContains(t, err, "must have 1 to 48 letters")
			require.Equal(t, raft.NotAppended, raft.OutcomeOf(err))
			require.NoError(t, c.Delete(r.minute(), name))
		}
		for _, name := range []string{"..", "jraft.directory", "a.abcdef-1", strings.Repeat("x", 48)} {
			require.NoError(t, c.Create(r.minute(), name))
			_, ok := configured.Load(name)
			require.True(t, ok, name)
		}
	})
}

// createWith creates a group with a sum that all its replicas have applied.
func (r *rig) createWith(name string, sum int) raft.GroupID {
	r.t.Helper()
	c := r.up[r.ids()[0]]
	require.NoError(r.t, c.Create(r.minute(), name))
	_, err := tallyAdd.Do(r.minute(), r.replica(name), sum)
	require.NoError(r.t, err)
	time.Sleep(time.Second)
	return c.dir.group(name).ID
}

// createOnLearners creates "acme" in a rig of five, on the two processes that don't vote in the
// directory and on one more. It returns those two.
func (r *rig) createOnLearners() (id raft.GroupID, learners []raft.PeerID) {
	r.t.Helper()
	time.Sleep(30 * time.Second) // the autopilot spreads the votes
	c := r.leader()
	conf := c.pilot.Node().Status().Configuration
	for _, p := range conf.Voters[:2] {
		drain := directory.SetState{ID: p.ID, State: notice.Drained}
		require.NoError(r.t, c.propose(r.minute(), directory.Command{SetState: &drain}))
	}
	id = r.createWith("acme", 7)
	return id, slices.DeleteFunc(slices.Clone(c.dir.group("acme").Replicas), conf.IsVoter)
}

func (r *rig) member(on raft.PeerID, g raft.GroupID) *node.Node {
	r.t.Helper()
	n, ok := r.up[on].host.Group(g)
	require.True(r.t, ok, "%s runs no replica of %s", on, g)
	return n
}

func (r *rig) sum(name string) int {
	r.t.Helper()
	sum, err := tallySum.Do(r.minute(), r.replica(name), struct{}{})
	require.NoError(r.t, err)
	return sum
}

// storedIDs returns the Raft groups of which any running process has a replica.
func (r *rig) storedIDs() (ids []raft.GroupID) {
	for _, c := range r.up {
		ids = slices.AppendSeq(ids, c.host.Stored())
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

func inBubble(t *testing.T, f func(*testing.T)) {
	t.Parallel()
	synctest.Test(t, f)
}
