package typed_test

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// Recover can't open a store in Options.Snapshots. It needs none for a member that has joined a small group.
func TestRecoverAMemberThatBeganWithASnapshot(t *testing.T) {
	slow.Test(t)
	for state, adjust := range map[string]func(*smallGroup){"in memory": inMemory, "on disk": onDisk} {
		for how, join := range map[string]func(*smallGroup) raft.PeerID{
			"emptied": func(g *smallGroup) raft.PeerID { g.startEmpty("n3", node.BootstrapIfEmpty); return "n3" },
			"voter":   func(g *smallGroup) raft.PeerID { g.add("n4", node.Add); return "n4" },
			"learner": func(g *smallGroup) raft.PeerID { g.add("n4", node.AddLearner); return "n4" },
		} {
			runSmallGroup(t, how+", "+state, adjust, func(t *testing.T, g *smallGroup) {
				id := join(g)
				time.Sleep(20 * time.Second) // firstEntryOf would add a configuration to the log, because it calls Verify
				require.Greater(t, g.members[id].Status().First, raft.Index(2))
				g.members[id].stop() // before the leader's successor stores a configuration
				for _, m := range g.members {
					m.stop()
				}

				_, err := node.Recover(filepath.Join(g.members[id].dir, "data"), []raft.Peer{smallPeer(id)})

				require.NoError(t, err)
				items, err := setOld.Do(t.Context(), g.restart(id, node.BootstrapNever).Node, "coffee")
				require.NoError(t, err)
				require.Equal(t, 2, items)
			})
		}
	}
}
