//go:build unix

package chaos

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/rpc"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/netproxy"
	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/raft"
)

// patience bounds every wait. It is no measure of speed: only a group that is stuck uses it up.
const patience = 90 * time.Second

// group is the members under test, and the network between them.
type group struct {
	t     *testing.T
	dir   string
	rand  *rand.Rand // for faults
	net   *netproxy.Network
	peers []raft.Peer
	hosts []*host // the first one is never killed, so that leaks add up there
}

// host runs one member, in one process after the other.
type host struct {
	t             *testing.T
	name          string
	settings      Settings
	process       atomic.Pointer[process] // nil while it is down
	writes, reads atomic.Int64            // that succeeded
}

type process struct {
	*launch.Process
	client  *rpc.Client
	addr    string
	service string // Member or Members
}

var errDown = errors.New("the member is down")

func startGroup(t *testing.T, size int, leases bool) *group {
	return startProcesses(t, size, Settings{Leases: leases})
}

// startProcesses starts processes that have the settings s in common.
func startProcesses(t *testing.T, size int, s Settings) *group {
	dir, err := os.MkdirTemp("", "jraft-chaos-")
	require.NoError(t, err)
	g := &group{t: t, dir: dir, rand: rand.New(rand.NewPCG(*seed, uint64(size))), net: netproxy.New()}
	t.Cleanup(g.close)
	for i := range size {
		id := fmt.Sprint("n", i+1)
		g.peers = append(g.peers, raft.Peer{ID: raft.PeerID(id), Addr: id + ".test:7000"})
	}
	writeCertificates(t, filepath.Join(dir, "tls"), g.peers, s.Setup)
	for _, p := range g.peers {
		base := filepath.Join(dir, string(p.ID))
		s.Self, s.Peers, s.Proxies, s.Dir = p, g.peers, make(map[string]string), base
		own := filepath.Join(dir, "tls", string(p.ID))
		s.Cert, s.Key, s.CA = filepath.Join(own, "tls.crt"), filepath.Join(own, "tls.key"), filepath.Join(own, "ca.crt")
		g.hosts = append(g.hosts, &host{t: t, name: string(p.ID), settings: s})
	}
	for _, from := range g.hosts {
		for _, to := range g.hosts {
			from.settings.Proxies[to.settings.Self.Addr], err = g.net.ListenFunc(from.name, to.name, to.dial)
			require.NoError(t, err)
		}
		from.start()
	}
	return g
}

func (g *group) close() {
	for _, h := range g.hosts {
		h.kill()
	}
	g.net.Close()
	if !g.t.Failed() {
		require.NoError(g.t, os.RemoveAll(g.dir))
		return
	}
	g.t.Logf("logs and directories are in %s; repeat the faults with:\n%s", g.dir, replayCommand(g.t))
}

// replayCommand returns the command that gives a test the same setup and the same faults again.
func replayCommand(t *testing.T) string {
	return fmt.Sprintf("JRAFT_LONG=1 go -C test test ./chaos -v -timeout 0 -run '%s' -seed %d -duration %v -groups %d%s",
		t.Name(), *seed, *duration, *hostedGroups, forced.flags())
}

// await waits until check has no objection.
func (g *group) await(check func() error) {
	g.t.Helper()
	for start := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		err := check()
		if err == nil {
			return
		}
		statuses := ""
		for _, h := range g.hosts {
			statuses += "\n" + h.status().Text
		}
		if time.Since(start) > patience {
			g.t.Fatalf("after %v: %v%s", patience, err, statuses)
		}
	}
}

// countLogged returns how often the members have logged the text, in all their processes.
func (g *group) countLogged(text string) (count int) {
	for _, h := range g.hosts {
		log, err := os.ReadFile(h.settings.Dir + ".log")
		require.NoError(g.t, err)
		count += bytes.Count(log, []byte(text))
	}
	return count
}

func (h *host) start() {
	log, err := os.OpenFile(h.settings.Dir+".log", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	require.NoError(h.t, err)
	defer log.Close()
	cmd := launch.Self([]string{"GORACE=halt_on_error=1"}, "-member")
	cmd.Stderr = log
	// If the test dies, the kernel hangs up on a paused process that has a process group of its own.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	p := &process{Process: launch.StartPiped(h.t, h.name, cmd), service: "Member"}
	p.client = rpc.NewClient(duplex{p.Stdout, p.Stdin})
	if h.settings.Groups > 0 {
		p.service = "Members"
	}
	err = p.call("Start", h.settings, &p.addr)
	h.process.Store(p)
	require.NoError(h.t, err, "%s does not start", h.name)
}

func (h *host) kill() {
	if p := h.process.Swap(nil); p != nil {
		p.Kill()
		assert.ErrorContains(h.t, p.Wait(), "killed", "%s has ended by itself", h.name)
	}
}

func (h *host) freeze() { h.process.Load().Freeze() }
func (h *host) thaw()   { h.process.Load().Thaw() }

func (h *host) dial() (net.Conn, error) {
	if p := h.process.Load(); p != nil {
		return net.Dial("tcp", p.addr)
	}
	return nil, errDown
}

// call calls a method of [Member].
func (h *host) call(method string, argument, result any) error {
	if p := h.process.Load(); p != nil {
		return p.call(method, argument, result)
	}
	return errDown
}

func (p *process) call(method string, argument, result any) error {
	// A process that hangs writes its goroutines to its log, and ends.
	hung := time.AfterFunc(patience, func() { _ = p.Signal(syscall.SIGQUIT) })
	defer hung.Stop()
	return p.client.Call(p.service+"."+method, argument, result)
}

func (h *host) status() (s Status) {
	require.NoError(h.t, h.call("Status", None{}, &s), "%s has failed", h.name)
	return s
}

func (h *host) usage() (u Usage) {
	require.NoError(h.t, h.call("Usage", None{}, &u))
	return u
}
