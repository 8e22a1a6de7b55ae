package main

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/placement"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

type stateless struct{}

func (stateless) Apply(raft.Entry) any             { return nil }
func (stateless) Snapshot() (fsm.Saver, error)     { return fsm.Bytes(nil), nil }
func (stateless) Restore(fsm.SnapshotReader) error { return nil }

// placedHost starts a Host that is the only member of some groups, and wants a token for changes.
func placedHost(
	t *testing.T, net *transport.Network, id string, groups ...raft.GroupID,
) (*node.Host, string) {
	self := raft.Peer{ID: raft.PeerID(id), Addr: id + ":1"}
	link := net.Transport(self.Addr)
	h, err := node.NewHost(node.HostOptions{ID: self.ID, Dir: t.TempDir(), Transport: link,
		Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	start := func(o node.Options) (*node.Node, error) {
		o.StateMachine = stateless{}
		return h.Start(o)
	}
	server := httptest.NewServer(admin.HostHandler(h, admin.WithReplicas(admin.Replicas{Start: start}),
		admin.WithAuthorize(func(r *http.Request) error {
			if r.Method != http.MethodGet && r.Header.Get("Token") != "secret" {
				return admin.ErrPassword
			}
			return nil
		})))
	t.Cleanup(func() {
		server.Close()
		require.NoError(t, h.Stop(context.Background()))
		require.NoError(t, link.Close())
	})
	for _, g := range groups {
		n, err := start(
			node.Options{Group: g, Peers: []raft.Peer{self}, Bootstrap: node.BootstrapIfEmpty})
		require.NoError(t, err)
		_, err = n.Read(t.Context())
		require.NoError(t, err)
	}
	return h, server.URL
}

func TestLongPlacement(t *testing.T) {
	long(t)
	net := transport.NewNetwork(1)
	a, first := placedHost(t, net, "a", "g1", "g2")
	b, second := placedHost(t, net, "b")
	ctl := func(t require.TestingT, code int, line string) string {
		var out strings.Builder
		args := append(strings.Fields(line), "--addr", first+","+second)
		require.Equal(t, code, run(context.Background(), args, &out, &out), &out)
		return out.String()
	}
	shows := func(line, want string) {
		check := func(t *assert.CollectT) { require.Contains(t, ctl(t, 0, line), want) }
		require.EventuallyWithT(t, check, time.Minute, 20*time.Millisecond)
	}
	const do = " --yes --header Token:secret"

	shows("rebalance", `g1: move the replica from a to b
g1: make b the leader

PROCESS  REPLICAS  LEADERS
a        2 -> 1    2 -> 1
b        0 -> 1    0 -> 1

Nothing was changed.`)
	require.Contains(t, ctl(t, cli.ExitUnknown, "rebalance --yes"), "wrong user name or password")
	require.Contains(t, ctl(t, cli.ExitFailed, "drain a --leaders"+do), "no other process")
	shows("drain a --leaders", "Nothing can be done")
	ctl(t, cli.ExitUsage, "drain a --leaders --retire")
	ctl(t, cli.ExitUsage, "drain a --patience 0s")
	shows("replicate 2", "g2: add a voter on b")
	ctl(t, cli.ExitUsage, "replicate two")
	ctl(t, cli.ExitFailed, "drain A")
	ctl(t, cli.ExitUsage, "drain a --group g1"+do)
	ctl(t, cli.ExitUsage, "drain a --parallel 0")
	require.Empty(t, slices.Collect(b.Stored()))

	require.Contains(t, ctl(t, 0, "move-replica g2 a b"+do), "[2/2] g2: make b the leader: done")
	shows("rebalance", "There is nothing to do.")

	var result placed
	require.NoError(t, json.Unmarshal([]byte(ctl(t, 0, "drain a --json"+do)), &result))
	require.True(t, result.Changed)
	require.Empty(t, slices.Collect(a.Stored()))
	require.Len(t, slices.Collect(b.Stored()), 2)
	shows("members", "a is drained")
	shows("rebalance", "end the drain of a")

	partly := ctl(t, cli.ExitUnknown, "drain b --retire"+do)
	require.Contains(t, partly, "1 of 1 steps are done, but the plan has skipped 2 of the groups")
	require.Contains(t, partly, "remove the reason first")
	require.NotContains(t, partly, "It is not known")
	shows("members", "b is retired")

	shows("delete-group g1", `g1: delete the group for good, with all its data
g1: delete what b has of the deleted group`)
	ctl(t, cli.ExitFailed, "delete-group G1"+do)
	ctl(t, cli.ExitUsage, "delete-group g1 --group g1"+do)
	require.Len(t, slices.Collect(b.Stored()), 2)
	ctl(t, 0, "delete-group g1"+do)
	require.Equal(t, []raft.GroupID{"g2"}, slices.Collect(b.Stored()))
	require.Contains(t, ctl(t, 0, "delete-group g1"+do), "There is nothing to do.")
}

func TestResultNamesTheTargetsThatWereUsed(t *testing.T) {
	steps := func(to raft.PeerID) []placement.Step {
		return []placement.Step{{Kind: "move", Group: "g", From: "a", To: to},
			{Kind: "transfer", Group: "g", From: "a", To: to}}
	}
	plan := placement.Plan{Steps: steps("b"),
		Loads: []placement.Load{{ID: "a"}, {ID: "b", ReplicasAfter: 1, LeadersAfter: 1}, {ID: "c"}}}
	amend(&plan, steps("c"))
	require.Equal(t, placement.Plan{Steps: steps("c"),
		Loads: []placement.Load{{ID: "a"}, {ID: "b"}, {ID: "c", ReplicasAfter: 1, LeadersAfter: 1}},
	}, plan)
}
