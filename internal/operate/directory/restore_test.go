package directory

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

// TestStagedGroupIsHiddenUntilActivated applies commands for one name in any order.
func TestStagedGroupIsHiddenUntilActivated(t *testing.T) {
	replaced := 0
	for seed := range uint64(40) {
		d, rng := newTester(t), rand.New(rand.NewPCG(seed, 0))
		staged := map[raft.GroupID]bool{}
		for range 100 {
			old, next := d.record("a"), d.record(StagedName("a"))
			either := []Group{old, next, next}[rng.IntN(3)]
			reserved := d.Reserved("a")
			c := []Command{
				{Create: &Create{"a", 10}},
				{Stage: &Stage{[]string{"a"}, raft.Index(rng.IntN(3)), 10}},
				{Delete: &Delete{either.Name, either.Created, true}},
				d.placement(either.Name), {Ready: either.ID}, {Ready: either.ID},
				{Activate: either.ID}, {Activate: next.ID}, {Release: d.Index},
				{Ended: []raft.GroupID{old.ID}},
			}[rng.IntN(10)]
			if c.Check() != nil || (c.Ended != nil && old.Phase != Deleting) {
				continue
			}
			err := d.try(c)
			now := d.Resolve("a")
			staged[d.record(StagedName("a")).ID] = true
			activation := c.Activate != "" && c.Activate == next.ID && next.Phase == Ready

			require.Zero(t, d.Resolve(StagedName("a")))
			if now.ID != "" && now.ID != old.ID && staged[now.ID] {
				require.True(t, activation && err == nil && !reserved, "seed %d", seed)
				require.NotContains(t, []Phase{Ready, Deleting}, old.Phase, "seed %d", seed)
				require.Equal(t, "a", d.NameOf(now.ID))
			}
			if old.Phase == Ready && now.Phase != Ready && c.Delete == nil {
				require.True(t, activation, "seed %d: the old group goes only for the new one", seed)
				replaced++
			}
			if old.Phase == "" && next.Phase != "" && c.Create != nil {
				require.ErrorIs(t, err, ErrDeleting, "seed %d", seed)
			}
			again, err := DecodeState(d.Image().Encode())
			require.NoError(t, err)
			require.Equal(t, d.Image().Encode(), again.Image().Encode())
		}
	}
	require.NotZero(t, replaced)
}

func TestStagedGroupsCountAndNeedVersion2(t *testing.T) {
	d := newTester(t)
	stage := Command{Stage: &Stage{[]string{"a", "b"}, 0, 2}}
	d.do(stage)
	d.do(stage)
	require.ErrorIs(t, d.try(Command{Stage: &Stage{[]string{"c"}, 1, 2}}), ErrFull)
	require.EqualValues(t, 2, stage.Version())
	require.EqualValues(t, 2, (&Command{Activate: "a"}).Version())
}
