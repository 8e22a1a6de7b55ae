package slowness

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/logtest"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport/tcptransport"
)

var loss = flag.Int("loss", 0, "the percentage of its packets that a leader loses in TestLeaderThatLosesPacketsHandsOver")

const inOwnNetwork = "JRAFT_TEST_OWN_NETWORK"

// rerunInOwnNetwork runs the test in a process that has a network namespace of its own.
func rerunInOwnNetwork(t *testing.T) {
	for _, program := range []string{"nft", "ip"} {
		if _, err := exec.LookPath(program); err != nil || os.Geteuid() != 0 {
			t.Skip("it needs root, and the programs nft and ip")
		}
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$", fmt.Sprint("-loss=", *loss))
	cmd.Env = append(os.Environ(), inOwnNetwork+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNET}
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	t.Log(strings.ReplaceAll(string(out), "--- ", "")) // the lines would look like results of this process
}

// startOverTCP runs a group whose members each have their own address on the loopback interface.
func startOverTCP(t *testing.T) []*machine {
	all := newMachines()
	var voters []raft.Peer
	for i, m := range all {
		voters = append(voters, raft.Peer{ID: m.ID, Addr: fmt.Sprintf("127.0.0.%d:7000", 11+i)})
	}
	voters[0].Priority = 1
	for i, m := range all {
		from := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, byte(11+i))}}
		dial := func(ctx context.Context, to string) (net.Conn, error) { return from.DialContext(ctx, "tcp", to) }
		link, err := tcptransport.Listen(voters[i].Addr, tcptransport.WithLogger(logtest.Logger(t)), tcptransport.WithDialer(dial))
		require.NoError(t, err)
		t.Cleanup(func() { assert.NoError(t, link.Close()) })
		log, err := logmanager.OpenMemory(logmanager.SegmentOptions{Peer: m.ID})
		require.NoError(t, err)
		t.Cleanup(func() { assert.NoError(t, log.Close()) })
		m.node, err = node.Start(node.Options{
			ID: m.ID, Dir: t.TempDir(), Peers: voters, StateMachine: plainState{m}, Store: disk{log, m}, Transport: link, Logger: logtest.Logger(t),
		})
		require.NoError(t, err)
		t.Cleanup(func() { assert.NoError(t, m.node.Stop(context.Background())) })
		m.write = func(ctx context.Context) error {
			for {
				// Lost heartbeats can cause an ordinary election, and so an unknown outcome.
				if _, err := m.node.Apply(ctx, make([]byte, 100)); !errors.Is(err, raft.ErrLeadershipLost) {
					return err
				}
				t.Log("a write has an unknown outcome, and is repeated")
			}
		}
	}
	require.Eventually(t, all[0].leads, time.Minute, 10*ms)
	return all
}

// The kernel drops the packets, so that TCP's own retransmissions cause the stalls.
func TestLeaderThatLosesPacketsHandsOver(t *testing.T) {
	if *loss == 0 {
		t.Skip("it runs in real time, and needs a quiet machine: pass -loss 10")
	}
	if os.Getenv(inOwnNetwork) == "" {
		rerunInOwnNetwork(t)
		return
	}
	require.NoError(t, exec.Command("ip", "link", "set", "lo", "up").Run())
	all := startOverTCP(t)
	rate := func(d time.Duration) float64 { return crowd(t, d, 16, 20*ms, spreadOver(all[1:]...)) }
	before := rate(5 * time.Second)

	rules := "add table ip loss; add chain ip loss in { type filter hook input priority 0; }"
	for _, side := range []string{"saddr", "daddr"} {
		rules += fmt.Sprintf("; add rule ip loss in ip %s 127.0.0.11 numgen random mod 100 < %d drop", side, *loss)
	}
	require.NoError(t, exec.Command("nft", rules).Run())
	began := time.Now()
	for all[0].leads() {
		require.Less(t, time.Since(began), 35*time.Second, "the leader does not hand over")
		rate(time.Second)
	}
	took := time.Since(began)
	share := rate(45*time.Second-took) / before
	t.Logf("a handover after %v, and then %.2f of the rate", took.Round(100*ms), share)
	require.GreaterOrEqual(t, share, 0.8)
	require.False(t, all[0].leads())
	require.Contains(t, warnings(all[1:]...), "n1 slow: its links")
}
