package main

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
)

func TestALockPassesOnWhenItsLeaseEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, ctx := rafttest.New(t, 3, app.NewMachine), t.Context()
		n := g.Node("n1")
		lock := func() (Item, error) {
			lease, err := grant.Do(ctx, n, 10*time.Second)
			require.NoError(t, err)
			return write.Do(ctx, n, Write{Key: "lock", Lease: lease.ID, If: new(uint64)})
		}
		first, err := lock()
		require.NoError(t, err)
		time.Sleep(8 * time.Second)
		_, err = renew.Do(ctx, n, first.Lease)
		require.NoError(t, err)
		time.Sleep(9 * time.Second)
		_, err = lock()
		require.ErrorIs(t, err, errRevision)

		time.Sleep(2 * time.Second)
		_, err = renew.Do(ctx, n, first.Lease)
		require.ErrorIs(t, err, errNoLease)
		second, err := lock()
		require.NoError(t, err)
		require.Greater(t, second.Rev, first.Rev)
	})
}

func TestMembersAgreeThroughFaults(t *testing.T) {
	slow.Test(t)
	rafttest.Simulate(t, 1, app.NewMachine, rafttest.WithCommands(func(r *rand.Rand) []byte {
		key, lease := fmt.Sprint(r.IntN(5)), r.Uint64N(50)
		commands := [][]byte{
			grant.Encode(time.Second), renew.Encode(lease), write.Encode(Write{Key: key, Lease: lease}),
			write.Encode(Write{Key: key}), write.Encode(Write{Key: key, Delete: true}),
		}
		return commands[r.IntN(len(commands))]
	}))
}

func TestEndOfALeaseDeletesOnlyItsOwnKeys(t *testing.T) {
	var s Store
	at := func(index raft.Index, seconds int64) raft.Entry {
		return raft.Entry{Index: index, Time: time.Unix(seconds, 0).UTC()}
	}
	for id, ttl := range map[raft.Index]time.Duration{1: time.Second, 10: time.Hour, 2: time.Second} {
		_, err := s.Grant(at(id, 0), ttl)
		require.NoError(t, err)
	}
	for _, w := range []Write{
		{Key: "ends", Lease: 1}, {Key: "too", Lease: 2}, {Key: "stays", Lease: 10},
		{Key: "moved", Lease: 1}, {Key: "moved", Lease: 10}, {Key: "freed", Lease: 2}, {Key: "freed"},
	} {
		_, err := s.Write(at(11, 0), w)
		require.NoError(t, err)
	}
	s.Expire(at(12, 1))
	all, err := s.List("")
	require.NoError(t, err)
	require.Equal(t, []string{"freed", "moved", "stays"}, slices.Sorted(maps.Keys(all.Items)))
	require.Equal(t, at(0, 3600).Time, s.NextExpiry())

	s.Expire(at(13, 3600))
	require.Zero(t, s.Leases.Len()+s.Deadlines.Len()+s.Held.Len())
}
