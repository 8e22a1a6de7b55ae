package directory

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

// oldTag is a tag of an earlier directory.
const oldTag = "1old49"

func claimOf(name string, number uint64, works bool, on ...raft.PeerID) Command {
	return Command{Claim: &Claim{Works: works, Adopt: Adopt{
		Name: name, ID: NewID(name, oldTag, number), Replicas: on, Voters: len(on), Limit: 10,
	}}}
}

func TestOnlyGroupsOfAnotherDirectoryAreClaimable(t *testing.T) {
	d := newTester(t)
	d.do(claimOf("known", 1, true, "a"))
	d.do(claimOf("gone", 2, true, "a"))
	d.do(Command{Ended: []raft.GroupID{d.record("gone").ID}})

	for id, want := range map[raft.GroupID]bool{
		NewID("acme", oldTag, 3): true, NewID("known", oldTag, 1): false,
		NewID("gone", oldTag, 2): false, "db.shards-1": false, "users": false,
	} {
		_, claimable := d.Claimable(id)
		require.Equal(t, want, claimable, id)
	}
}

func TestANewDirectoryAwaitsTheProcessesOfItsGroups(t *testing.T) {
	d := newTester(t)
	d.do(Command{Adopt: &Adopt{Name: "own", ID: "own", Replicas: ids{"y"}, Voters: 1, Limit: 10}})
	awaited, inherits := d.Awaited(ids{"a", "f"})
	require.Equal(t, ids{"f"}, awaited)
	require.False(t, inherits)

	d.do(claimOf("acme", 1, false, "a", "x"))
	awaited, inherits = d.Awaited(ids{"a", "f"})
	require.Equal(t, ids{"f", "x", "y"}, awaited)
	require.True(t, inherits)

	d.ready("first")
	awaited, inherits = d.Awaited(ids{"a", "f"})
	require.Empty(t, awaited)
	require.False(t, inherits)
}

// randomCommand is about one of two names. It may be late, or refer to nothing.
func (d tester) randomCommand(r *rand.Rand) Command {
	name := fmt.Sprint("g", r.IntN(2))
	g := d.record(name)
	id := NewID(name, []string{oldTag, "abc123"}[r.IntN(2)], 1+r.Uint64N(9))
	if g.ID != "" && r.IntN(2) == 0 {
		id = g.ID
	}
	return []Command{
		{Create: &Create{name, 10}}, d.placement(name), {Ready: id},
		claimOf(name, 1+r.Uint64N(9), r.IntN(2) == 0, "a", "b", "c"),
		{Delete: &Delete{name, g.Created, r.IntN(4) > 0}}, {Ended: []raft.GroupID{id}},
		{Dropped: &Replica{id, ids{"a", "b", "c"}[r.IntN(3)]}}, {Release: 1 + raft.Index(r.IntN(99))},
	}[r.IntN(8)]
}

func TestAGroupThatWorksKeepsItsNameUntilItEnds(t *testing.T) {
	for seed := range uint64(50) {
		d, r := newTester(t), rand.New(rand.NewPCG(seed, 0))
		var served []Group
		dead := map[raft.GroupID]bool{}
		for range 100 {
			c := d.randomCommand(r)
			before := d.Image().Groups
			_ = d.try(c) // a refusal is a result
			for _, was := range before {
				g := d.record(was.Name)
				if was.Phase == Ready {
					served = append(served, was)
				}
				if was.Phase == Found && g.ID != was.ID && !d.Dead(was.ID) && !c.Claim.Works {
					t.Fatalf("seed %d: %+v has given way to %+v", seed, was, g)
				}
				if was.ByLog && g.ID != was.ID && (c.Ended == nil || !d.Reserved(was.Name)) {
					t.Fatalf("seed %d: %s has ended %+v, or its name is free", seed, c.Encode(), was)
				}
			}
			for _, g := range served {
				if has := d.record(g.Name).ID == g.ID; has == d.Dead(g.ID) || (has && dead[g.ID]) {
					t.Fatalf("seed %d: %s has hidden or revived %s", seed, c.Encode(), g.ID)
				}
				dead[g.ID] = d.Dead(g.ID)
			}
		}
		again, err := DecodeState(d.Image().Encode())
		require.NoError(t, err)
		require.Equal(t, d.Image().Encode(), again.Image().Encode(), "seed %d", seed)
	}
}

func TestCommandsForVersion1LeaveAStateOfVersion1(t *testing.T) {
	slow.Test(t)
	for seed := range uint64(20) {
		d, r := newTester(t), rand.New(rand.NewPCG(seed, 0))
		for range 100 {
			if c := d.randomCommand(r); c.Version() == 1 {
				_ = d.try(c) // a refusal is a result
			}
			require.NotRegexp(t, `^JRDIR \w+ 2|"(found|by_log|reserved)"`, string(d.Image().Encode()))
		}
	}
}
