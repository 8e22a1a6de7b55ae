package cluster

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

func TestCallsAvoidADivergedReplicaUntilItIsReplaced(t *testing.T) {
	slow.Test(t)
	app := typed.New[tally]()
	add := typed.Command(app, "add", func(s *tally, _ raft.Entry, n int) (int, error) {
		s.Sum += n
		return s.Sum, nil
	})
	sum := typed.Query(app, "sum", func(s *tally, _ struct{}) (int, error) { return s.Sum, nil })
	damage := typed.Query(app, "damage", func(s *tally, _ struct{}) (int, error) {
		s.Sum = -100
		return 0, nil
	})
	for name, leads := range map[string]bool{"leader": true, "follower": false} {
		bubble.Run(t, name, func(t *testing.T) {
			r := newEmptyRig(t, quickDeaths, withoutZones)
			r.app = app
			r.join(4)
			require.NoError(t, r.up["n1"].Create(r.minute(), "acme"))
			time.Sleep(5 * time.Second)
			s := r.replica("acme").Status()
			holders := r.holders(s.Group)
			victim := holders[slices.IndexFunc(holders, func(id raft.PeerID) bool { return (id == s.Leader.ID) == leads })]
			odd, group := r.member(victim, s.Group), r.up[victim].Group("acme")
			seen := make(chan int, 100)
			go func() {
				for value, err := range sum.Watch(t.Context(), group, struct{}{}) {
					if err == nil {
						seen <- value
					}
				}
			}()
			require.Zero(t, <-seen)
			time.Sleep(time.Second)
			_, err := damage.Do(r.minute(), odd, struct{}{})
			require.NoError(t, err)
			v, err := odd.Verify(r.minute())
			require.NoError(t, err)
			require.Equal(t, []raft.PeerID{victim}, v.Diverged)

			got, err := add.Do(r.minute(), group, 7)
			require.NoError(t, err)
			require.Equal(t, 7, got)
			for value := <-seen; value != 7; value = <-seen {
				require.Zero(t, value)
			}
			time.Sleep(time.Second)
			for _, mode := range []node.ReadMode{node.ReadIndex, node.Stale} {
				got, err = sum.Do(r.minute(), group, struct{}{}, node.Mode(mode))
				require.NoError(t, err)
				require.Equal(t, 7, got)
			}

			r.eventually("the replica is replaced", func() bool {
				now := r.holders(s.Group)
				return len(now) == 3 && !slices.Contains(now, victim)
			})
		})
	}
}

func TestProcessWhoseDirectoryHasDivergedIsRebuilt(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 3)
		r.createWith("acme", 7)
		odd := r.up["n3"]
		pause := directory.Command{Pause: new(true)}
		odd.dir.Apply(raft.Entry{Index: r.state("n3").Index, Data: pause.Encode()})
		v, err := odd.pilot.Node().Verify(r.minute())
		require.NoError(t, err)
		require.Equal(t, []raft.PeerID{"n3"}, v.Diverged)

		betweenTwoAttempts := r.within(time.Second + time.Microsecond)
		require.ErrorContains(t, odd.Create(betweenTwoAttempts, "other"), "has diverged")
		require.Equal(t, 7, r.routedSum("n3", "acme"), "a call of a group needs no directory")
		require.NoError(t, r.up["n1"].Create(r.minute(), "third"))

		r.stop("n3")
		r.wipe("n3")
		r.start("n3")
		r.awaitRegistered("n3")
		require.NoError(t, r.up["n3"].Create(r.minute(), "other"))
	})
}
