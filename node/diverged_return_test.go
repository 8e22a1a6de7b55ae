package node_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

func TestDivergedMemberRefusesAfterItIsRemovedAndAddedAgain(t *testing.T) {
	slow.Test(t)
	for name, c := range map[string]struct{ learner, restarts, emptied bool }{
		"voter": {}, "learner": {learner: true}, "restarted": {restarts: true}, "emptied": {emptied: true},
	} {
		t.Run(name, func(t *testing.T) {
			// Slow digests keep a new comparison from hiding a finding that was lost.
			onFleet(t, 3, digestsIn(3*time.Second), func(t *testing.T, f *fleet) {
				sound := f.nodes["n1"]
				peer, _ := f.configuration("n1").Peer("n3")
				f.tamper("n3")
				require.Equal(t, []raft.PeerID{"n3"}, f.verify(sound).Diverged)
				f.changed(sound, node.Remove("n3"))
				require.Empty(t, f.verify(sound).Diverged, "a former member is not reported")
				require.Empty(t, f.leader().Health().Problems)
				if c.restarts {
					_, err := f.nodes["n3"].Snapshot(t.Context())
					require.NoError(t, err)
					f.deploy(f.program, "n3")
				}
				if c.emptied {
					f.startEmpty("n3")
				}

				if c.learner {
					f.changed(sound, node.AddLearner(peer))
				} else {
					f.changed(sound, node.Add(peer))
				}

				odd := f.nodes["n3"]
				if c.emptied {
					time.Sleep(10 * time.Second)
					require.NoError(t, queryWith()(t.Context(), odd))
					require.Empty(t, odd.Health().Problems)
					return
				}
				for range 20 {
					time.Sleep(time.Second / 2)
					refused(t, queryWith()(t.Context(), odd), raft.ErrDiverged, raft.NotAppended)
					problems := odd.Health().Problems
					require.NotEmpty(t, problems)
					require.Equal(t, "diverged", problems[0].Kind)
				}
			})
		})
	}
}

func TestDivergedMemberServesAgainAfterItInstallsASnapshot(t *testing.T) {
	slow.Test(t)
	withDiverged(t, func(t *testing.T, f *fleet) {
		sound := f.leader()
		peer, _ := f.configuration("n1").Peer("n1")
		f.changed(sound, node.Remove("n1"))
		time.Sleep(10 * time.Second)
		f.put("n2", "more")
		_, err := sound.Snapshot(t.Context())
		require.NoError(t, err)

		f.changed(sound, node.Add(peer))

		time.Sleep(3 * time.Second)
		require.NoError(t, queryWith()(t.Context(), f.nodes["n1"]))
		require.Equal(t, []string{"old", "more"}, f.machine["n1"].all())
	})
}
