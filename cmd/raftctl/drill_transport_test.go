//go:build unix

package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/transport/grpctransport"
	"github.com/jraft-go/jraft/transport/tcptransport"
)

var (
	// transportSteps are the sections with steps 1 to 3 for a plain program.
	transportSteps = []string{"Step 1: add the new transport", "Step 2: move to the new port", "Step 3: drop the old transport"}
	// tlsFlags are the sections with a service's command lines, before step 1 and in each step.
	tlsFlags = []string{"With package `service`", "Flags for step 1", "Flags for step 2", "Flags for step 3"}

	changingIDs = []string{"n1", "n2", "n3"}
)

// transportChange is a group that changes its transport while a client writes.
type transportChange struct {
	*processes
	guide   map[string][]string
	cluster string
	// newAddrs has each member's address 10.0.0.N:7001.
	newAddrs map[string]string

	// mu is held during a write, and guards down, the member that gets no writes.
	mu   sync.Mutex
	down string
}

func newTransportChange(t *testing.T, cluster string) *transportChange {
	d := &drill{T: t, bin: programs(t), env: os.Environ()}
	c := &transportChange{processes: newProcesses(d), guide: sections(t), cluster: cluster, newAddrs: map[string]string{}}
	var real, oldPorts []string
	for _, id := range changingIDs {
		c.newAddrs[id] = launch.Addr(t)
		_, port, _ := net.SplitHostPort(c.members[id].raft)
		real, oldPorts = append(real, "10.0.0."+id[1:]+":7001", c.newAddrs[id]), append(oldPorts, port)
	}
	d.real = slices.Concat(real, d.real, []string{
		"--plain-ports 7000", "--plain-ports " + strings.Join(oldPorts, ","), "cluster queue", "cluster " + cluster,
	})
	d.script = c.guide["Certificates"]
	d.follow()
	return c
}

// followFor follows lines of the manual that are written for n1, for another member. It leaves the seeds alone.
func (c *transportChange) followFor(id string, lines []string) {
	c.Helper()
	c.script = nil
	for _, line := range lines {
		own, seeds, hasSeeds := strings.Cut(line, " --seeds ")
		line = strings.NewReplacer("n1", id, "10.0.0.1:", "10.0.0."+id[1:]+":").Replace(own)
		if hasSeeds {
			line += " --seeds " + seeds
		}
		c.script = append(c.script, line)
	}
	c.follow()
}

// setDown takes a member out of the client's turns, as a load balancer would.
func (c *transportChange) setDown(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.down = id
}

// underLoad takes all steps, undoes them, and takes them again. take restarts one member, and write makes the client's nth write.
// The client never retries. The result is the number of writes.
func (c *transportChange) underLoad(take func(id string, from, to int), write func(id string, n int) error) (writes int) {
	done := make(chan struct{})
	var client sync.WaitGroup
	stop := sync.OnceFunc(func() { close(done); client.Wait() })
	defer stop()
	client.Go(func() {
		for turn, tick := 0, time.Tick(10*time.Millisecond); !c.Failed(); turn++ {
			select {
			case <-done:
				return
			case <-tick:
			}
			c.mu.Lock()
			if id := changingIDs[turn%len(changingIDs)]; id != c.down {
				writes++
				assert.NoError(c, write(id, writes), "write %d, through %s", writes, id)
			}
			c.mu.Unlock()
		}
	})
	from := 0
	for _, to := range []int{1, 2, 3, 2, 1, 0, 1, 2, 3} {
		for _, id := range changingIDs {
			c.Logf("%s goes from step %d to step %d", id, from, to)
			c.setDown(id)
			take(id, from, to)
			c.await("readyz", id)
			c.setDown("")
			status := c.get(id, "/raft/status")
			require.Equal(c, to == 1 || to == 2, strings.Contains(status, `"plain-text"`), "the warning in %s", status)
		}
		from = to
	}
	stop()
	require.Positive(c, writes)
	return writes
}

func (c *transportChange) get(id, path string) string {
	text, err := c.send(http.MethodGet, id, path)
	require.NoError(c, err)
	return text
}

func (c *transportChange) send(method, id, path string) (string, error) {
	r, err := http.NewRequestWithContext(c.Context(), method, "http://:secret@"+c.members[id].http+path, nil)
	if err != nil {
		return "", err
	}
	r.Close = true // a connection would not outlast a restart
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", response.Status, text)
	}
	return string(text), err
}

// requirePlainText requires that all members answer a call in plain text at one of their ports, or at none.
func (c *transportChange) requirePlainText(isAnswered bool) {
	c.Helper()
	for _, id := range changingIDs {
		overTCP, err := tcptransport.Listen("127.0.0.1:0", tcptransport.WithCluster(c.cluster), tcptransport.WithLogger(nil))
		require.NoError(c, err)
		defer overTCP.Close()
		overGRPC, err := grpctransport.Listen("127.0.0.1:0", grpctransport.WithCluster(c.cluster), grpctransport.WithLogger(nil))
		require.NoError(c, err)
		defer overGRPC.Close()
		// No member has this group, so a process that answers says so.
		request := &transport.Request{Cluster: c.cluster, Group: "none", From: "test", To: raft.PeerID(id)}
		if isAnswered {
			_, err := overTCP.Call(c.Context(), c.members[id].raft, request)
			require.ErrorIs(c, err, transport.ErrNoMember)
			continue
		}
		for _, plain := range []transport.Transport{overTCP, overGRPC} {
			_, err := plain.Call(c.Context(), c.newAddrs[id], request)
			require.ErrorIs(c, err, transport.ErrUnreachable)
		}
		oldPort, err := net.Listen("tcp", c.members[id].raft)
		require.NoError(c, err, "the old port is still open")
		require.NoError(c, oldPort.Close())
	}
}

// startPlainGroup starts a group of testdata/plain, without TLS.
func startPlainGroup(t *testing.T) *transportChange {
	c := newTransportChange(t, "kv")
	c.start(changingIDs...)
	c.put("n1", "color", "red")
	c.isHealthy("red", changingIDs...)
	return c
}

// stepOfPlain returns the manual's lines that take or undo a step on a member of testdata/plain, and sets c.steps for them.
func (c *transportChange) stepOfPlain(id string, from, to int) []string {
	var oldAddrs []string
	for _, id := range changingIDs {
		oldAddrs = append(oldAddrs, c.members[id].raft)
	}
	old, next := c.members[id].raft, c.newAddrs[id]
	lines := strings.Join(c.guide[transportSteps[max(from, to)-1]], "\n")
	if to < from {
		lines = strings.NewReplacer(":7001", ":7000", fmt.Sprint("step ", from), fmt.Sprint("step ", to)).Replace(lines)
		old, next = next, old
	}
	c.steps = map[string]func(){
		"Stop " + id + ".": func() { c.members[id].Stop() },
		fmt.Sprintf("Start %s with step %d.", id, to): func() {
			if max(from, to) == 2 {
				c.peers = strings.Replace(c.peers, old, next, 1)
			}
			c.secure = to > 0
			c.flags = []string{"--bootstrap=false", "--step", fmt.Sprint(to), "--new-addr", c.newAddrs[id], "--old-addrs", strings.Join(oldAddrs, ",")}
			c.start(id)
		},
	}
	return strings.Split(lines, "\n")
}

func (c *transportChange) takeOnPlain(id string, from, to int) {
	c.followFor(id, c.stepOfPlain(id, from, to))
}

func TestLongMoveToTLSWithAFaultyCertificateIsReportedAndUndone(t *testing.T) {
	c := startPlainGroup(t)
	c.shell("rm -r tls/n1 && raftctl cert authority other.pem && "+
		"raftctl cert member tls/n1 --authority other.pem --cluster kv --id n1 --host 127.0.0.1", nil)
	for _, id := range changingIDs {
		c.takeOnPlain(id, 0, 1)
	}

	lines := c.stepOfPlain("n1", 1, 2)
	lines[len(lines)-1] = "n1: ...certificate"
	c.followFor("n1", lines)

	c.put("n2", "color", "green")
	c.takeOnPlain("n1", 2, 1)
	c.isHealthy("green", changingIDs...)
}

// TestLongChangeToGRPCWithTLS follows the steps for a plain program. See [TestLongDrills].
func TestLongChangeToGRPCWithTLS(t *testing.T) {
	c := startPlainGroup(t)
	c.requirePlainText(true)

	writes := c.underLoad(c.takeOnPlain, func(id string, n int) error {
		_, err := c.do(http.MethodPut, id, fmt.Sprint(n), "stored")
		return err
	})

	for n := 1; n <= writes; n++ {
		value, err := c.do(http.MethodGet, changingIDs[n%len(changingIDs)], fmt.Sprint(n), "")
		require.NoError(t, err)
		require.Equal(t, "stored", value, "write %d", n)
	}
	c.requirePlainText(false)
}

func TestLongServiceTurnsTLSOn(t *testing.T) {
	c := newTransportChange(t, "queue")
	c.turnTLSOn(filepath.Join(c.bin, "queue"), "/jobs", func() {})
}

func TestLongClusterTurnsTLSOn(t *testing.T) {
	c := newTransportChange(t, "tenants")
	c.turnTLSOn(launch.Build(t, "../../examples/tenants/server"), "/tenants/acme/jobs", func() {
		_, err := c.send(http.MethodPut, "n1", "/tenants/acme")
		require.NoError(t, err)
	})
}

// turnTLSOn follows the steps for package service, with a program that adds a job for each POST to the path jobs.
func (c *transportChange) turnTLSOn(program, jobs string, prepare func()) {
	start := func(id string, step int) {
		c.background = func(command string) {
			c.run(id, exec.Command("sh", "-c", "exec "+program+strings.TrimPrefix(command, "queue")))
		}
		c.followFor(id, c.guide[tlsFlags[step]])
		c.await("healthz", id)
	}
	healthy := func() {
		c.shell(`until raftctl members >report; grep -q 'no problems found' report && ! grep -q 'the group has not stored' report; `+
			`do sleep 0.1; done; cat report`, nil)
	}
	for _, id := range changingIDs {
		start(id, 0)
	}
	c.shell("raftctl bootstrap", nil)
	c.await("readyz", changingIDs...)
	prepare()
	healthy()
	c.requirePlainText(true)

	take := func(id string, _, to int) {
		c.members[id].Stop()
		start(id, to)
		healthy()
	}
	c.underLoad(take, func(id string, n int) error {
		text, err := c.send(http.MethodPost, id, jobs+"?payload=x")
		if err != nil {
			return err
		}
		var job struct{ ID int }
		if err := json.Unmarshal([]byte(text), &job); err != nil || job.ID != n {
			return fmt.Errorf("a job was lost or repeated: %s", text)
		}
		return nil
	})
	c.requirePlainText(false)
}
