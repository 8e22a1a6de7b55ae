package main

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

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
	rafttest.Simulate(t, 1, app.NewMachine, rafttest.WithCommands(func(r *rand.Rand) []byte {
		key, lease := fmt.Sprint(r.IntN(5)), r.Uint64N(50)
		commands := [][]byte{
			grant.Encode(time.Second), renew.Encode(lease), write.Encode(Write{Key: key, Lease: lease}),
			write.Encode(Write{Key: key}), write.Encode(Write{Key: key, Delete: true}),
		}
		return commands[r.IntN(len(commands))]
	}))
}
