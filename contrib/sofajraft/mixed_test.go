package sofajraft_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/contrib/sofajraft/sofatest"
)

// These tests run real members of sofa-jraft beside real members of this library, each in a process
// of its own.

func TestMain(m *testing.M) {
	if code, ran := sofatest.Main(); ran {
		os.Exit(code)
	}
	os.Exit(m.Run())
}

// cluster is a group of such members.
type cluster struct {
	t       *testing.T
	members map[string]*sofatest.Member // by name: j1, j2 and so on are Java, g1 and so on Go
	options []string
	// How much was added: at least what was acknowledged, at most that and what has failed. On a slow
	// machine a leader may lose its place amid the commands.
	least, most int64
}

// newCluster starts a group of Java members, j1 to jn, or skips the test.
func newCluster(t *testing.T, n int, options ...string) *cluster {
	t.Helper()
	if err := sofatest.Ready(); errors.Is(err, sofatest.ErrUnavailable) {
		t.Skipf("needs Java: %v", err)
	} else {
		require.NoError(t, err)
	}
	c := &cluster{t: t, members: map[string]*sofatest.Member{}, options: options}
	var addrs []string
	peers := ""
	for i := range n {
		addrs = append(addrs, freeAddr(t))
		if i > 0 {
			peers += ","
		}
		peers += addrs[i]
	}
	for i, addr := range addrs {
		c.start(fmt.Sprint("j", i+1), addr, peers)
	}
	t.Cleanup(func() {
		for _, m := range c.members {
			m.Kill()
		}
	})
	return c
}

func freeAddr(t *testing.T) string {
	t.Helper()
	addr, err := sofatest.FreeAddr()
	require.NoError(t, err)
	return addr
}

func (c *cluster) start(name, addr, peers string) *sofatest.Member {
	c.t.Helper()
	m, err := sofatest.Start(sofatest.Options{Addr: addr, Peers: peers, Go: name[0] == 'g',
		Dir: filepath.Join(c.t.TempDir(), name), More: c.options})
	require.NoError(c.t, err)
	c.members[name] = m
	return m
}

// join starts a member and has the leader add it.
func (c *cluster) join(name string) *sofatest.Member {
	c.t.Helper()
	m := c.start(name, freeAddr(c.t), "-")
	c.lead("add-peer " + m.Addr)
	return m
}

// restart starts a member again that was killed.
func (c *cluster) restart(name string) {
	c.t.Helper()
	began := time.Now()
	defer func() { c.t.Logf("%s took %v to start", name, time.Since(began).Round(time.Millisecond)) }()
	m, err := c.members[name].Restart()
	require.NoError(c.t, err)
	c.members[name] = m
}

// leader waits for a leader.
func (c *cluster) leader() *sofatest.Member {
	c.t.Helper()
	for until := time.Now().Add(30 * time.Second); time.Now().Before(until); {
		for _, m := range c.members {
			if m.Leads() {
				return m
			}
		}
		time.Sleep(50 * time.Millisecond)
	}
	c.t.Fatal("nobody leads")
	return nil
}

// lead has the leader carry out a command. Right after an election it may refuse, and it may lose
// its place before a change is complete. The next leader completes it then.
func (c *cluster) lead(command string) sofatest.Event {
	c.t.Helper()
	began := time.Now()
	defer func() { c.t.Logf("%s took %v", command, time.Since(began).Round(time.Millisecond)) }()
	var e sofatest.Event
	for until := time.Now().Add(30 * time.Second); time.Now().Before(until); {
		var err error
		e, err = c.leader().Do(command)
		if err == nil && (e.OK || strings.Contains(e.Error, "Peer already exists") ||
			strings.Contains(e.Error, "Peer not found")) {
			return e
		}
		time.Sleep(100 * time.Millisecond)
	}
	c.t.Fatalf("%s: %+v", command, e)
	return e
}

// snapshot has every member take a snapshot and compact its log, whoever leads next.
func (c *cluster) snapshot() {
	c.t.Helper()
	c.requireSame()
	for name := range c.members {
		c.do(name, "snapshot")
	}
}

// do has a member carry out a command. It repeats one that fails because of an election.
func (c *cluster) do(name, command string) (e sofatest.Event) {
	c.t.Helper()
	require.Eventually(c.t, func() bool {
		var err error
		e, err = c.members[name].Do(command)
		return err == nil && e.OK
	}, 30*time.Second, 50*time.Millisecond, "%s: %s", name, command)
	return e
}

// add has the leader apply n commands, each of which adds 1.
func (c *cluster) add(n int64) {
	c.t.Helper()
	began := time.Now()
	leader := c.leader()
	elected := time.Since(began)
	defer func() {
		c.t.Logf("%d commands took %v, and to find the leader %v", n,
			(time.Since(began) - elected).Round(time.Millisecond), elected.Round(time.Millisecond))
	}()
	e, err := leader.Do(fmt.Sprint("load ", n))
	require.NoError(c.t, err)
	c.least, c.most = c.least+n-e.Failed, c.most+n
}

// transfer makes a member the leader.
func (c *cluster) transfer(name string) {
	c.t.Helper()
	m := c.members[name]
	require.Eventually(c.t, func() bool {
		if m.Leads() {
			return true
		}
		c.lead("transfer " + m.Addr)
		for range 20 {
			if m.Leads() {
				return true
			}
			time.Sleep(50 * time.Millisecond)
		}
		return false
	}, 30*time.Second, 100*time.Millisecond, "%s leads", name)
}

// awaitFollowers waits until a member leads, and all others know that.
func (c *cluster) awaitFollowers(leader string) {
	c.t.Helper()
	require.Eventually(c.t, func() bool {
		for _, m := range c.members {
			if s, err := m.Status(); err != nil || s.Leader != c.members[leader].Addr {
				return false
			}
		}
		return true
	}, 30*time.Second, 50*time.Millisecond, "all members follow %s", leader)
}

// requireSame waits until all members have applied the same entries, and returns the value. The
// hash covers every command with its index.
func (c *cluster) requireSame() int64 {
	c.t.Helper()
	var states map[string]string
	for until := time.Now().Add(time.Minute); time.Now().Before(until); {
		states = map[string]string{}
		distinct := map[string]bool{}
		value := int64(-1)
		for name, m := range c.members {
			if s, err := m.Status(); err == nil {
				states[name] = fmt.Sprintf("value %d, count %d, index %d, hash %s", s.Value, s.Count, s.Index,
					s.Hash)
				distinct[states[name]], value = true, s.Value
			}
		}
		if len(states) == len(c.members) && len(distinct) == 1 && c.least <= value && value <= c.most {
			return value
		}
		time.Sleep(50 * time.Millisecond)
	}
	c.t.Fatalf("the states differ, or the value is not in %d to %d: %v", c.least, c.most, states)
	return 0
}

func TestJoinByLogAndLead(t *testing.T) {
	c := newCluster(t, 2)
	c.add(2000)
	c.join("g1")
	c.add(5)
	value := c.requireSame()
	require.Equal(t, value, c.do("g1", "get").Value, "a linearizable read on a follower in Go")

	c.transfer("g1")
	c.add(2000)
	value = c.requireSame()
	require.Equal(t, value, c.do("j1", "get").Value, "a linearizable read on a follower in Java")
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		_, err := c.members["g1"].Do("health 1")
		require.NoError(t, err)
	}, time.Minute, 50*time.Millisecond, "members in Java count as healthy")

	c.transfer("j2")
	c.add(1)
	c.requireSame()
}

// The way that docs/migrate/FROM_SOFA_JRAFT.md#migrate-a-running-group recommends: first a learner, and then a voter with the same data.
func TestLearnerBecomesVoter(t *testing.T) {
	c := newCluster(t, 2)
	c.add(100)
	g1 := c.start("g1", freeAddr(t), "-")
	for _, command := range []string{"add-learner ", "remove-learner ", "add-peer "} {
		c.lead(command + g1.Addr)
		c.add(100)
		if command != "remove-learner " {
			c.requireSame()
		}
	}
	c.transfer("g1")
	c.add(100)
	c.requireSame()
}

func TestSnapshotsBothWays(t *testing.T) {
	c := newCluster(t, 2)
	for range 2 { // sofa-jraft keeps the log from the snapshot before the newest on
		c.add(1000)
		c.snapshot()
	}
	c.join("g1")
	c.requireSame()
	log, err := os.ReadFile(filepath.Join(c.members["g1"].Dir, sofatest.LogFile))
	require.NoError(t, err)
	require.Contains(t, string(log), "raft: received a snapshot", "it came as a snapshot")

	c.transfer("g1")
	c.add(1000)
	c.snapshot()
	j := c.join("j3")
	_, err = j.Await(30*time.Second, func(e sofatest.Event) bool {
		return e.Event == "snapshot-loaded"
	})
	require.NoError(t, err, "a new member in Java installs the snapshot of a leader in Go")
	c.add(1)
	c.requireSame()
	c.transfer("j3")
	c.add(1)
	c.requireSame()
}

func TestCrashOfEitherLeader(t *testing.T) {
	c := newCluster(t, 2)
	c.join("g1")
	for _, name := range []string{"j1", "g1", "j2", "g1"} {
		c.transfer(name)
		c.add(500)
		c.members[name].Kill()
		crashed := c.members[name]
		delete(c.members, name)
		c.add(500)
		c.members[name] = crashed
		c.restart(name)
		c.requireSame()
	}
}

// TestAllInGo replaces every member in Java by one in Go, and then changes the transport.
func TestAllInGo(t *testing.T) {
	c := newCluster(t, 2)
	c.add(100)
	for _, name := range []string{"g1", "g2", "g3"} {
		c.join(name)
	}
	c.transfer("g2")
	for _, name := range []string{"j1", "j2"} {
		c.lead("remove-peer " + c.members[name].Addr)
		c.members[name].Kill()
		delete(c.members, name)
	}
	c.add(100)
	before := c.requireSame()
	for _, m := range c.members {
		m.Kill()
	}
	for name, m := range c.members {
		m.More = append(m.More, "transport=1")
		c.restart(name)
	}
	c.add(100)
	require.Greater(t, c.requireSame(), before)
	e, err := c.leader().Do("session")
	require.NoError(t, err)
	require.True(t, e.OK, "what a mixed group can't do works now: %+v", e)
}
