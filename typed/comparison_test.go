package typed_test

import (
	"bytes"
	"encoding/gob"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

// comparedWithin is the longest time from a change to its comparison in these tests.
const comparedWithin = 16 * time.Second

// comparing starts a group as package service does, but with a shorter time.
func comparing(t *testing.T, app program) (*rafttest.Group, *warnings) {
	log := new(warnings)
	return rafttest.New(t, 3, func() fsm.StateMachine {
		m := app.NewMachine()
		m.(interface{ CompareAfterChanges(time.Duration) }).CompareAfterChanges(10 * time.Second)
		return m
	}, rafttest.WithOptions(func(o *node.Options) {
		o.Logger = slog.New(slog.NewTextHandler(log, nil))
		o.Snapshot = node.SnapshotPolicy{}
	})), log
}

func lastComparison(g *rafttest.Group) raft.Verification {
	return leaderOf(g).Status().Configuration.Verification
}

type jobList struct{ Jobs []string }

func newJobList(opts ...typed.Option) (*typed.App[jobList], *typed.CommandOf[string, none]) {
	app := typed.New[jobList](append(opts, typed.NoRollback())...)
	return app, typed.Command(app, "push", func(s *jobList, _ raft.Entry, job string) (none, error) {
		s.Jobs = append(s.Jobs, job)
		return none{}, nil
	})
}

// The member that is wrong leads, and is still the one that is named.
func TestQueryThatMutatesTheStateIsDetected(t *testing.T) {
	app, push := newJobList()
	sorted := typed.Query(app, "sorted", func(s *jobList, _ none) ([]string, error) {
		slices.Sort(s.Jobs)
		return s.Jobs, nil
	})
	synctest.Test(t, func(t *testing.T) {
		g, _ := comparing(t, app)
		g.Apply(push.Encode("b"))
		g.Apply(push.Encode("a"))
		wrong := g.Leader()
		must(sorted.Do(t.Context(), g.Node(wrong), none{}))
		time.Sleep(comparedWithin)
		require.Equal(t, []raft.PeerID{wrong}, lastComparison(g).Diverged)
		require.NotEmpty(t, g.Node(wrong).Health().Problems)
	})
}

func TestOnlyTheLibrarysOwnEncodingCountsAsStable(t *testing.T) {
	isStable := func(m fsm.StateMachine) bool { return bridge.MachineOf(m).HasStableDigest() }
	require.True(t, isStable(typed.New[int]().NewMachine()))
	require.False(t, isStable(typed.New[int](typed.Codec(json.Marshal, json.Unmarshal)).NewMachine()))
	require.False(t, isStable(typed.New[Journal](typed.NoRollback()).NewMachine()))
}

func TestStatesAreComparedRarelyAndOnlyAfterChanges(t *testing.T) {
	app, push := newJobList(typed.Codec(json.Marshal, json.Unmarshal))
	synctest.Test(t, func(t *testing.T) {
		g, log := comparing(t, app)
		time.Sleep(comparedWithin)
		require.Zero(t, lastComparison(g))

		comparisons := map[raft.Index]bool{}
		for range 30 { // elections postpone nothing
			g.Apply(push.Encode("a"))
			must(leaderOf(g).TransferLeadership(t.Context(), ""))
			time.Sleep(time.Second)
			comparisons[lastComparison(g).Index] = true
		}
		require.InDelta(t, 4, len(comparisons)-1, 3)

		time.Sleep(comparedWithin)
		g.Apply(push.Encode("last"))
		last := leaderOf(g).Status().Last
		time.Sleep(3 * comparedWithin)
		require.Equal(t, last+1, lastComparison(g).Index)
		require.Equal(t, last+2, leaderOf(g).Status().Last, "there was one comparison, of two entries")
		require.Len(t, lastComparison(g).Agreed, 3)
		require.NotContains(t, log.take(), "not compared")
	})
}

// Other systems have raised false alarms after a restart, and have skipped the check after a
// compaction, or for a member that lags.
func TestARestartOrAMemberThatIsDownDoesNotSpoilAComparison(t *testing.T) {
	_, app, tag := catalogs()
	synctest.Test(t, func(t *testing.T) {
		g, _ := comparing(t, app)
		g.Apply(tag.Encode(tagging{"a", "new"}))
		for _, id := range []raft.PeerID{"n1", "n2", "n3"} {
			g.SameState()
			must(g.Node(id).Snapshot(t.Context()))
			g.Restart(id)
		}
		g.Crash("n3")
		time.Sleep(comparedWithin + 5*time.Second)
		require.Equal(t, []raft.PeerID{"n1", "n2"}, lastComparison(g).Agreed)

		g.Apply(tag.Encode(tagging{"a", "used"}))
		g.Restart("n3")
		time.Sleep(comparedWithin)
		require.Len(t, lastComparison(g).Agreed, 3)
	})
}

func TestAStateWithALongPauseIsNotCompared(t *testing.T) {
	app := typed.New[slowPin]()
	slow := typed.Command(app, "slow", func(s *slowPin, _ raft.Entry, d time.Duration) (none, error) {
		s.Pause = d
		return none{}, nil
	})
	synctest.Test(t, func(t *testing.T) {
		g, log := comparing(t, app)
		setPause := func(d time.Duration) {
			g.Apply(slow.Encode(d))
			time.Sleep(time.Second)
			for _, id := range []raft.PeerID{"n1", "n2", "n3"} {
				must(g.Node(id).Snapshot(t.Context()))
			}
			time.Sleep(2 * comparedWithin)
		}
		setPause(60 * time.Millisecond)
		require.Zero(t, lastComparison(g))
		require.Equal(t, 3, strings.Count(log.take(), "not compared: that would hold up commands"))

		setPause(0)
		require.Len(t, lastComparison(g).Agreed, 3)
	})
}

// gobbed is written in the order of its map.
type gobbed map[string]bool

func (g gobbed) MarshalBinary() ([]byte, error) {
	var b bytes.Buffer
	err := gob.NewEncoder(&b).Encode(map[string]bool(g))
	return b.Bytes(), err
}

func (g *gobbed) UnmarshalBinary(b []byte) error {
	return gob.NewDecoder(bytes.NewReader(b)).Decode((*map[string]bool)(g))
}

func TestAnUnstableEncodingRaisesNoFalseAlarm(t *testing.T) {
	type state struct{ Seen gobbed }
	app := typed.New[state](typed.NoRollback())
	see := typed.Command(app, "see", func(s *state, _ raft.Entry, n int) (none, error) {
		for i := range n {
			s.Seen[fmt.Sprint(i)] = true
		}
		return none{}, nil
	})
	synctest.Test(t, func(t *testing.T) {
		g, log := comparing(t, app)
		g.Apply(see.Encode(20))
		time.Sleep(comparedWithin)
		require.Zero(t, lastComparison(g))
		require.Contains(t, log.take(), "different bytes for equal values")

		_, err := g.Node(g.Leader()).Verify(t.Context())
		require.ErrorContains(t, err, "Digest gives different bytes for one state")
	})
}
