package compat

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// TestLongAdminClient has this checkout's admin.Client operate members of the last release.
func TestLongAdminClient(t *testing.T) {
	long(t)
	old := version{name: "old", service: lastRelease.source(t).buildService(t, "member")}
	members := membersOf("", newProcesses(t, 4)...)
	c := &admin.Client{}
	for _, m := range members {
		c.Addrs = append(c.Addrs, "http://"+m.http+"/raft")
	}
	for _, m := range members[:3] {
		m.start(old)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 3*patience)
	defer cancel()
	count := func(method string) (text string) {
		eventually(t, "the group serves", func() (err error) {
			text, err = members[1].call(method, "/counters/a")
			return err
		})
		return strings.Fields(text)[0]
	}
	require.NoError(t, c.WaitHealthy(ctx, 1))
	count("POST")
	backedUp := count("GET")
	var backup bytes.Buffer
	require.NoError(t, c.Backup(ctx, &backup))

	// Replace a dead voter, which may have been the leader.
	members[0].kill()
	var s admin.Status
	eventually(t, "the leader reports n1 as silent", func() (err error) {
		s, err = c.Status(ctx)
		if err == nil && (s.Spare == nil || s.Members[0].State != "silent") {
			err = fmt.Errorf("%+v", s)
		}
		return err
	})
	require.NotNil(t, s.Members[0].LastHeard)
	require.NotNil(t, s.Members[1].Lag)
	members[3].start(old)
	n4 := raft.Peer{ID: "n4", Addr: members[3].addr}
	require.NoError(t, c.ChangePeers(ctx, node.Add(n4), node.Remove("n1"), node.IfIndex(s.ConfigurationIndex)))
	require.NoError(t, c.WaitHealthy(ctx, 1))

	// Release 16 sends no codes, so only the text tells the cause.
	err := c.ChangePeers(ctx, node.Remove("n2"), node.IfIndex(s.ConfigurationIndex))
	require.ErrorContains(t, err, raft.ErrConfigurationStale.Error())
	err = c.ChangePeers(ctx, node.AddLearner(raft.Peer{ID: "n1", Addr: members[0].addr, Priority: 3}))
	require.ErrorContains(t, err, "contradict each other")
	require.Equal(t, raft.NotAppended, raft.OutcomeOf(err))

	for _, m := range members[1:] {
		m.shutDown()
		m.start(old)
		require.NoError(t, c.WaitHealthy(ctx, 1))
	}
	eventually(t, "n4 leads", func() error {
		_, err := c.TransferLeadership(ctx, "n4")
		return err
	})
	last, err := c.Snapshot(ctx, "n3")
	require.NoError(t, err)
	require.NotZero(t, last)

	require.NotEqual(t, backedUp, count("POST"))
	require.NoError(t, c.Restore(ctx, node.Act(&backup)))
	require.Equal(t, backedUp, count("GET"))
}
