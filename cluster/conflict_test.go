package cluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

func tallyIndexedBy(field string) (*typed.App[tally], *typed.CommandOf[int, int]) {
	app := typed.New[tally]()
	typed.Index[int](app, "pairs", func(s *tally) *typed.Map[int, struct{ A, B int }] { return &s.Pairs }, field)
	return app, typed.Command(app, "add", func(s *tally, _ raft.Entry, n int) (int, error) {
		s.Sum += n
		return s.Sum, nil
	})
}

func TestChangedIndexCostsOnlyTheReplicasOfTheCanary(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 3, slowBeats)
		adds := map[raft.PeerID]*typed.CommandOf[int, int]{}
		deploy := func(field string, ids ...raft.PeerID) {
			for _, id := range ids {
				r.app, adds[id] = tallyIndexedBy(field)
				r.stop(id)
				r.start(id)
			}
			time.Sleep(30 * time.Second)
		}
		deploy("A", r.ids()...)
		create := func(name string) raft.GroupID {
			require.NoError(t, r.up["n1"].Create(r.minute(), name))
			// A new group refuses commands until it has recorded the programs of most voters.
			r.eventually(name+" accepts a command", func() bool {
				_, err := adds["n1"].Do(r.minute(), r.up["n1"].Group(name), 1)
				return err == nil
			})
			time.Sleep(5 * time.Second)
			return r.up["n1"].dir.group(name).ID
		}
		groups := map[string]raft.GroupID{"old": create("old")}
		create("deleted")
		requireAdds := func(on raft.PeerID, want int) {
			for name := range groups {
				sum, err := adds[on].Do(r.minute(), r.up[on].Group(name), 1)
				require.NoError(t, err, "%s through %s", name, on)
				require.Equal(t, want, sum, name)
			}
		}

		deploy("B", "n3")

		// The processes take turns at leading a new group.
		for i := range 4 {
			name := fmt.Sprint("young", i)
			groups[name] = create(name)
		}
		require.NoError(t, r.up["n1"].Delete(r.minute(), "deleted"))
		time.Sleep(time.Minute)
		requireAdds("n1", 2)
		requireAdds("n3", 3)
		for name, id := range groups {
			require.NoError(t, r.member("n1", id).Err(), name)
			require.NoError(t, r.member("n2", id).Err(), name)
		}
		require.Contains(t, fmt.Sprint(r.verdictAt("n1")), "index pairs")

		deploy("A", "n3")
		r.stop("n1")
		requireAdds("n3", 4)
	})
}
