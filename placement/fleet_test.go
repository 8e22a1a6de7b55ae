package placement_test

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	rig "github.com/jraft-go/jraft/internal/hosttest/fleet"
	"github.com/jraft-go/jraft/placement"
	"github.com/jraft-go/jraft/raft"
)

// fleet is real Hosts in virtual time, and an operator who names all that were booted.
type fleet struct {
	*rig.Fleet
	operator
	t       *testing.T
	written map[raft.GroupID][]string
}

// operator is embedded one level down, because both have a field Addrs.
type operator struct{ placement.Cluster }

func withEmptyFleet(t *testing.T, test func(*testing.T, *fleet)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := &fleet{Fleet: rig.New(t), t: t, written: map[raft.GroupID][]string{}}
		f.AfterDeletion = func(id raft.PeerID, g raft.GroupID) {
			if n := f.Leader(g); n != nil && f.written[g] != nil {
				c := n.Status().Configuration
				assert.False(t, c.IsVoter(id), "the data of %s was deleted under %v", id, c)
			}
		}
		test(t, f)
	})
}

// withFleet runs a test with the groups g0 and up on a, b and c, and nothing on d and e.
func withFleet(t *testing.T, groups int, test func(*testing.T, *fleet)) {
	withEmptyFleet(t, func(t *testing.T, f *fleet) {
		f.boot("a", "b", "c", "d", "e")
		f.found(groups, "a", "b", "c")
		test(t, f)
	})
}

// boot starts processes, and names all that run from now on.
func (f *fleet) boot(ids ...raft.PeerID) {
	f.Boot(ids...)
	f.Cluster = f.Operator()
}

// found starts n more groups.
func (f *fleet) found(n int, voters ...raft.PeerID) {
	f.t.Helper()
	for range n {
		g := raft.GroupID(fmt.Sprint("g", len(f.written)))
		f.Found(g, voters...)
		f.written[g] = nil
	}
	for g, commands := range f.written {
		if commands == nil {
			f.write(g)
		}
	}
	settle()
}

func (f *fleet) write(g raft.GroupID) {
	f.t.Helper()
	command := fmt.Sprint(len(f.written[g]))
	require.NoError(f.t, f.Apply(g, command), g)
	f.written[g] = append(f.written[g], command)
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// through returns an operator whose requests go through send.
func (f *fleet) through(send roundTripper) placement.Cluster {
	return placement.Cluster{Addrs: f.Cluster.Addrs, Client: &http.Client{Transport: send}}
}

func (f *fleet) must(plan placement.Plan, err error) placement.Plan {
	f.t.Helper()
	require.NoError(f.t, err)
	return plan
}

func (f *fleet) run(plan placement.Plan, err error) {
	f.t.Helper()
	require.NoError(f.t, f.Run(f.t.Context(), f.must(plan, err), nil))
}

// settle lets elections end, and verdicts form.
func settle() { time.Sleep(4 * time.Second) }

// holders returns the running processes that have data of a group, as in "abc".
func (f *fleet) holders(g raft.GroupID) (ids string) {
	for _, id := range f.Holders(g) {
		ids += string(id)
	}
	return ids
}

func (f *fleet) stored(id raft.PeerID) []raft.GroupID {
	return slices.Collect(f.Process(id).Stored())
}

// requireWhole checks that each group works, and has three voters with all data and nothing else.
func (f *fleet) requireWhole() {
	f.t.Helper()
	settle()
	for g := range f.written {
		leader := f.Leader(g)
		require.NotNil(f.t, leader, g)
		require.Equal(f.t, 1, leader.Health().Spare, leader.Health())
		f.write(g)
		c := leader.Status().Configuration
		require.Len(f.t, c.Voters, 3)
		require.Empty(f.t, c.Learners)
		require.Len(f.t, f.Holders(g), 3)
		for _, v := range c.Voters {
			require.Equal(f.t, f.Peers(v.ID)[0], v)
			commands, err := f.Read(v.ID, g)
			require.NoError(f.t, err)
			require.Equal(f.t, f.written[g], commands)
		}
	}
}
