package compat

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// patience bounds every wait. It only ends a test that has failed: nothing here is timed.
const patience = time.Minute

// version is the programs that were built from one source.
type version struct{ name, member, raftctl string }

func buildVersion(t *testing.T, name string, s source) version {
	return version{name, s.buildTestdata(t, ".", "member"), s.build(t, "cmd/raftctl")}
}

// member is a process of testdata/member.
type member struct {
	t              *testing.T
	id, addr, http string
	args           []string
	log            *os.File // of all its runs

	version version
	process *exec.Cmd // nil while it is down
	input   io.Closer
}

// newMembers prepares n members, of which the first three found the group.
func newMembers(t *testing.T, n int, store string) []*member {
	var members []*member
	var peers []string
	addrs := freeAddrs(t, 2*n)
	for i := range n {
		m := &member{t: t, id: fmt.Sprint("n", i+1), addr: addrs[i], http: addrs[n+i]}
		members, peers = append(members, m), append(peers, m.id+"="+m.addr)
	}
	for _, m := range members {
		m.args = []string{"--id", m.id, "--dir", t.TempDir(), "--addr", m.addr, "--http", m.http,
			"--store", store, "--peers", strings.Join(peers[:3], ",")}
		var err error
		m.log, err = os.Create(filepath.Join(t.TempDir(), "log"))
		require.NoError(t, err)
		t.Cleanup(m.finish)
	}
	return members
}

// freeAddrs avoids the ephemeral ports, which a connection could take while a member is down.
func freeAddrs(t *testing.T, n int) (addrs []string) {
	for len(addrs) < n {
		var l net.Listener
		eventually(t, "a port is free", func() (err error) {
			l, err = net.Listen("tcp", fmt.Sprint("127.0.0.1:", 12000+rand.N(6000)))
			return err
		})
		defer l.Close()
		addrs = append(addrs, l.Addr().String())
	}
	return addrs
}

func (m *member) String() string { return m.id + " (" + m.version.name + ")" }

func (m *member) start(v version) {
	m.version = v
	fmt.Fprintln(m.log, "=== starting", m)
	cmd := exec.Command(v.member, m.args...)
	cmd.Stderr = m.log
	input, err := cmd.StdinPipe()
	require.NoError(m.t, err)
	require.NoError(m.t, cmd.Start())
	m.process, m.input = cmd, input
}

func (m *member) shutDown() {
	cmd := m.process
	m.process = nil
	defer time.AfterFunc(patience, func() { _ = cmd.Process.Kill() }).Stop()
	require.NoError(m.t, m.input.Close())
	require.NoError(m.t, cmd.Wait(), "graceful shutdown of %v", m)
}

func (m *member) kill() {
	_ = m.process.Process.Kill()
	_ = m.process.Wait()
	m.process = nil
}

// misunderstood matches what a member logs about data that it can't read. Retries could hide that
// from the clients.
var misunderstood = regexp.MustCompile(`(?i).*(corrupt|malformed|unknown kind|damaged|panic).*`)

func (m *member) finish() {
	if m.process != nil {
		m.kill()
	}
	require.NoError(m.t, m.log.Close())
	text, err := os.ReadFile(m.log.Name())
	require.NoError(m.t, err)
	assert.Empty(m.t, misunderstood.FindAllString(string(text), 3), "in the log of %s", m.id)
	if all := lines(string(text)); m.t.Failed() {
		m.t.Logf("the log of %v ends with:\n%s", m, strings.Join(all[max(0, len(all)-25):], "\n"))
	}
}

var web = &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{MaxIdleConnsPerHost: 8}}

func (m *member) call(method, path string) (string, error) {
	request, err := http.NewRequest(method, "http://"+m.http+path, nil)
	if err != nil {
		return "", err
	}
	response, err := web.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s on %s: %s: %s", path, m.id, response.Status, body)
	}
	return string(body), err
}

type status struct {
	Role     string
	Term     uint64
	Log      struct{ First, Last uint64 }
	Snapshot struct{ Index uint64 }
}

func (m *member) status() (s status) {
	m.t.Helper()
	eventually(m.t, m.id+" answers", func() error {
		text, err := m.call("GET", "/raft/status")
		if err != nil {
			return err
		}
		return json.Unmarshal([]byte(text), &s)
	})
	return s
}

// operate runs a version's raftctl against the member, until the command succeeds.
func (m *member) operate(v version, args ...string) {
	m.t.Helper()
	eventually(m.t, fmt.Sprintf("raftctl (%s) %v succeeds on %v", v.name, args, m), func() error {
		ctx, cancel := context.WithTimeout(m.t.Context(), patience)
		defer cancel()
		cmd := exec.CommandContext(ctx, v.raftctl, args...)
		cmd.Env = []string{"RAFTCTL_ADDR=http://" + m.http + "/raft"}
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
}

func eventually(t *testing.T, what string, try func() error) {
	t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(20 * time.Millisecond) {
		err := try()
		if err == nil {
			return
		}
		if t.Failed() || time.Now().After(deadline) {
			t.Fatalf("gave up waiting until %s: %v", what, err)
		}
	}
}
