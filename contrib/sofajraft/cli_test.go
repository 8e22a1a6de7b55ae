package sofajraft_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// busy is the code with which a leader in Java refuses a change during another one, and until the
// first entry of its term is committed. Java programs have to ask again.
const busy = 1009

// tooSlow is the code for a peer that has not caught up, or taken over, in time.
const tooSlow = 10003

// TestCLI has the CliService of sofa-jraft manage a group whose leader is a member in Go.
func TestCLI(t *testing.T) {
	c := newCluster(t, 2)
	c.join("g1")
	c.transfer("g1")
	j1, j2, g1 := c.members["j1"].Addr, c.members["j2"].Addr, c.members["g1"].Addr
	peers := strings.Join([]string{j1, j2, g1}, ",")
	cli := func(command string) string {
		t.Helper()
		e, err := c.members["j1"].Do("cli " + command)
		until := time.Now().Add(30 * time.Second)
		for (e.Code == busy || e.Code == tooSlow) && time.Now().Before(until) {
			e, err = c.members["j1"].Do("cli " + command)
		}
		require.NoError(t, err)
		require.True(t, e.OK, "%s: code %d, %s", command, e.Code, e.Error)
		return e.Peers
	}
	require.Equal(t, g1, cli("leader "+g1))
	require.Equal(t, "["+strings.Join([]string{j1, j2, g1}, ", ")+"]",
		strings.SplitAfter(cli("peers "+peers), "]")[0])
	cli("snapshot " + peers + " " + g1)

	j3 := c.start("j3", freeAddr(t), "-")
	cli("add-learner " + peers + " " + j3.Addr)
	require.Contains(t, cli("peers "+peers), " ["+j3.Addr+"]", "the learners come last")
	cli("remove-learner " + peers + " " + j3.Addr)
	cli("add-peer " + peers + " " + j3.Addr)
	require.Contains(t, cli("peers "+peers), j3.Addr)
	c.add(3)
	c.requireSame()
	cli("remove-peer " + peers + " " + j3.Addr)
	require.NotContains(t, cli("peers "+peers), j3.Addr)
	j3.Kill()
	delete(c.members, "j3")

	cli("transfer " + peers + " " + j2)
	c.awaitFollowers("j2")
	require.Equal(t, j2, cli("leader "+g1), "a follower in Go names the leader")

	// The other way: a follower in Go asks the leader in Java, which may still be busy with its first
	// entry.
	e, err := c.members["g1"].Do("add-learner " + freeAddr(t))
	require.NoError(t, err)
	require.True(t, e.OK, "%+v", e)
	e, err = c.members["g1"].Do("transfer " + j1)
	require.NoError(t, err)
	require.True(t, e.OK, "%+v", e)
	c.awaitFollowers("j1")
	e, err = c.members["g1"].Do("add 1")
	require.NoError(t, err)
	require.False(t, e.OK, "a follower in Go refuses commands")
	require.Contains(t, e.Error, "not the leader (the leader is "+strings.ReplaceAll(j1, ":", "_"))
}
