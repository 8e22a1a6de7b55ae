package placement_test

import (
	"context"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

// The follower's vote is needed for the change, so the leader must refuse commands before that follower has to.
func TestDeadProcessIsDrainedAfterFastWritesHaveFilledTheFollower(t *testing.T) {
	slow.Test(t)
	withEmptyFleet(t, func(t *testing.T, f *fleet) {
		disk := vfs.NewMem(rand.New(rand.NewPCG(1, 0)))
		disk.SetCapacity(8 << 20)
		t.Cleanup(vfs.Mount(f.Dir("b"), disk))
		f.boot("a", "b", "c", "d")
		f.found(1, "a", "b", "c")
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		leader := f.Member("a", "g0")
		_, err := leader.TransferLeadership(ctx, "a")
		require.NoError(t, err)
		f.Kill("c")
		settle()
		settle()

		disk.SetSpace(0)
		for command := []byte(strings.Repeat("x", 128<<10)); err == nil; time.Sleep(time.Millisecond) {
			_, err = leader.Apply(ctx, command)
		}
		require.ErrorIs(t, err, raft.ErrDiskFull)
		settle()

		require.NoError(t, f.Run(ctx, f.must(f.Drain(ctx, "c")), nil))
		require.Equal(t, "abd", f.holders("g0"))
	})
}
