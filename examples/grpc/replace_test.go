package main

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/examples/grpc/internal/counterpb"
	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport/pki"
)

// The client knows only the first three machines. Each step harms the leader, and the last two harm one that has joined.
func TestClientOutlastsAllItsFirstMachines(t *testing.T) {
	slow.Test(t)
	launch.NeedSignals(t)
	g := startGroup(t, 3)
	l := g.startLoad(func(ctx context.Context) (*counterpb.Value, error) {
		ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
		defer cancel()
		return g.addOne(ctx)
	})
	ctx, cancel := context.WithTimeout(t.Context(), 3*launch.Patience)
	defer cancel()
	authority, err := pki.LoadAuthority(filepath.Join(g.dir, "members.pem"))
	require.NoError(t, err)

	// The example's members don't publish their admin URLs, so the controller gets all of them.
	g.admins = append(g.admins, launch.Addrs(t, 3)...)
	controller := &admin.Client{Password: "secret"}
	for _, addr := range g.admins {
		controller.Addrs = append(controller.Addrs, "http://"+addr+"/raft")
	}
	processes := map[raft.PeerID]*launch.Process{"n1": g.members[0], "n2": g.members[1], "n3": g.members[2]}
	start := func(p raft.Peer, adminAddr string) {
		id := string(p.ID)
		processes[p.ID] = launch.Start(t, id, g.command("--id", id, "--addr", p.Addr, "--dir", "data/"+id, "--tls", "tls/"+id,
			"--trust", "tls/app/ca.crt", "--admin", adminAddr, "serve"))
		processes[p.ID].AwaitLog("serves on")
	}
	makeLeader := func(id raft.PeerID) {
		launch.Await(t, string(id)+" leads", func() error {
			if err := controller.WaitHealthy(ctx, 1); err != nil {
				return err
			}
			_, err := controller.TransferLeadership(ctx, id)
			return err
		})
		l.awaitProgress()
	}

	for i, old := range slices.Clone(g.peers) {
		makeLeader(old.ID)
		if i == 1 {
			processes[old.ID].Freeze()
		} else {
			processes[old.ID].Kill()
		}
		l.awaitProgress()

		next := raft.Peer{ID: raft.PeerID(fmt.Sprint("n", i+4)), Addr: launch.Addr(t)}
		_, err := authority.Issue(filepath.Join(g.dir, "tls", string(next.ID)),
			pki.Names{Cluster: cluster, IDs: []raft.PeerID{next.ID}, Hosts: []string{next.Addr}}, 0)
		require.NoError(t, err)
		start(next, g.admins[i+3])
		require.NoError(t, controller.ChangePeers(ctx, node.Add(next), node.Remove(old.ID)))
		if i == 1 {
			processes[old.ID].Kill()
		}
		l.awaitProgress()
	}

	makeLeader("n4")
	processes["n4"].Freeze()
	l.awaitProgress()
	processes["n4"].Thaw()
	makeLeader("n5")
	processes["n5"].Kill()
	l.requireEachCallCountedOnce()
}
