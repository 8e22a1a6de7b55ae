package main

import (
	"bytes"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/internal/operate/remote"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

func TestAdminClientOperatesAGroupOfACluster(t *testing.T) {
	slow.Test(t)
	s := bootstrapped(t, "n1", "n2", "n3")
	ctl(t, 0, "create-group", "a", "b")
	s.write("a", "first")
	s.write("b", "other")
	clientOf := func(name raft.GroupID) *admin.Client {
		return &admin.Client{Addrs: []string{os.Getenv(remote.AddrVariable)}, Group: name}
	}
	c := clientOf("a")

	require.NoError(t, clientOf("").WaitHealthy(s.patience(), 1))
	leader, err := c.TransferLeadership(s.patience(), "n3")
	require.NoError(t, err)
	require.EqualValues(t, "n3", leader)
	require.NoError(t, c.WaitHealthy(s.patience(), 1))
	status, err := c.Status(s.patience())
	require.NoError(t, err)
	require.EqualValues(t, "a", status.Group)
	require.Len(t, status.Members, 3)
	require.ErrorContains(t, c.ChangePeers(s.patience(), node.Demote("n2")), "would undo the change")
	_, err = clientOf("c").Status(s.patience())
	require.ErrorIs(t, err, cluster.ErrNoGroup)

	var backup bytes.Buffer
	require.NoError(t, c.Backup(s.patience(), &backup))
	_, err = writeNote.Do(s.patience(), s.up["n1"].Group("a"), "second", typed.Key("again"))
	require.NoError(t, err)
	require.ErrorIs(t, clientOf("b").Restore(s.patience(), node.Act(bytes.NewReader(backup.Bytes()))), raft.ErrWrongCluster)
	require.NoError(t, c.Restore(s.patience(), &backup))
	require.Equal(t, map[string]string{"a": "first", "b": "other"}, s.notes())
}
