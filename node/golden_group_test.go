package node_test

import (
	"errors"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/logmanager/boltlog"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// TestGroupOf833aa33 starts the directories that a process of that release left when it ended
// without stopping its members. n1 and n2 founded the group and compacted their logs; n3 joined by
// a snapshot. The logs hold five commands, a restore that has undone them, and more commands.
func TestGroupOf833aa33(t *testing.T) {
	slow.Test(t)
	for _, store := range []string{"bolt", "segments"} {
		t.Run(store, func(t *testing.T) {
			dir := t.TempDir()
			unpack(t, "testdata/v0.0.0-833aa33/"+store+".tar.gz", dir)
			for commands := 40; commands <= 41; commands++ { // the second start finds them migrated
				synctest.Test(t, func(t *testing.T) { continueOldGroup(t, dir, store, commands) })
			}
		})
	}
}

// continueOldGroup adds a command, and requires every member to have it and those before.
func continueOldGroup(t *testing.T, dir, store string, commands int) {
	network := transport.NewNetwork(1)
	var members []*node.Node
	var states []*journal
	for _, id := range []string{"n1", "n2", "n3"} {
		state := &journal{}
		o := node.Options{ID: raft.PeerID(id), Cluster: "golden", Dir: filepath.Join(dir, id),
			StateMachine: state, Transport: network.Transport(id + ":1")}
		if id != "n3" {
			o.Peers = []raft.Peer{{ID: "n1", Addr: "n1:1"}, {ID: "n2", Addr: "n2:1"}}
		}
		if store == "bolt" {
			log, err := boltlog.Open(filepath.Join(o.Dir, "log.db"),
				boltlog.Options{Cluster: o.Cluster, Peer: o.ID})
			require.NoError(t, err)
			defer func() { require.NoError(t, log.Close()) }()
			o.Store = log
		}
		n, err := node.Start(o)
		require.NoError(t, err)
		defer func() {
			require.NoError(t, errors.Join(n.Stop(within(t, time.Minute)), o.Transport.Close()))
		}()
		members, states = append(members, n), append(states, state)
	}
	ctx := within(t, time.Minute)
	added, err := members[2].Apply(ctx, number(commands))
	require.NoError(t, err)
	var want []string
	for i := range commands + 1 {
		want = append(want, string(number(i)))
	}
	for i, n := range members {
		require.NoError(t, n.WaitApplied(ctx, added.Index))
		require.Equal(t, want, states[i].all())
		require.Len(t, n.Status().Configuration.Voters, 3)
	}
}
