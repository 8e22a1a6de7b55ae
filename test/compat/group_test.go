package compat

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/launch"
)

// patience bounds every wait. It only ends a test that has failed: nothing here is timed.
const patience = time.Minute

// version is the programs that were built from one source.
type version struct{ name, service, raftctl string }

// buildService builds testdata/service as a member, a host or a pilot.
func (s source) buildService(t *testing.T, kind string) string {
	dir := testdata(t, "service")
	return s.compile(t, ".", kind, filepath.Join(dir, "service.go"), filepath.Join(dir, kind+".go"))
}

func (s source) serviceVersion(t *testing.T, name, kind string) version {
	return version{name, s.buildService(t, kind), s.build(t, "cmd/raftctl")}
}

func buildVersions(t *testing.T, kind string) (old, current version) {
	return lastRelease.source(t).serviceVersion(t, "old", kind), checkout(t).serviceVersion(t, "new", kind)
}

// process runs testdata/service.
type process struct {
	t              *testing.T
	id, addr, http string
	args           []string

	version version
	running *launch.Process // nil while it is down
}

// member is a process as the member of one group.
type member struct {
	*process
	group string // empty unless the process is a Host
}

func membersOf(group string, processes ...*process) (members []*member) {
	for _, p := range processes {
		members = append(members, &member{p, group})
	}
	return members
}

// newProcesses prepares n processes, of which the first three are founders.
func newProcesses(t *testing.T, n int, args ...string) (processes []*process) {
	var peers []string
	addrs := launch.Addrs(t, 2*n)
	for i := range n {
		p := &process{t: t, id: fmt.Sprint("n", i+1), addr: addrs[i], http: addrs[n+i]}
		processes, peers = append(processes, p), append(peers, p.id+"="+p.addr)
	}
	for _, p := range processes {
		p.args = append([]string{"--id", p.id, "--dir", t.TempDir(), "--addr", p.addr,
			"--http", p.http, "--peers", strings.Join(peers[:3], ",")}, args...)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("to run it again: JRAFT_LONG=1 go -C test test ./compat -run '^%s$'%s", t.Name(), ownFlags())
		}
	})
	return processes
}

// ownFlags returns the flags of this package that were set, each after a space.
func ownFlags() (all string) {
	flag.Visit(func(f *flag.Flag) {
		if !strings.HasPrefix(f.Name, "test.") {
			all += fmt.Sprintf(" -%s=%s", f.Name, f.Value)
		}
	})
	return all
}

func (p *process) String() string { return p.id + " (" + p.version.name + ")" }

// misunderstood matches what a member logs about data that it can't read. Retries could hide that
// from the clients.
var misunderstood = regexp.MustCompile(`(?i).*(corrupt|malformed|unknown kind|damaged|panic).*`)

// complaints returns the first lines of a log that match misunderstood. It leaves out the panics of the commands in
// testdata/typed/atomic.go.
func complaints(log string) []string {
	lines := slices.DeleteFunc(misunderstood.FindAllString(log, -1), func(line string) bool {
		return strings.Contains(line, " command=slip ") || strings.Contains(line, " command=claim ")
	})
	return lines[:min(len(lines), 3)]
}

func (p *process) start(v version) {
	p.version = v
	name := p.String()
	run := launch.Start(p.t, name, exec.Command(v.service, p.args...))
	p.running = run
	p.t.Cleanup(func() { assert.Empty(p.t, complaints(run.Log()), "in the log of %s", name) })
}

func (p *process) shutDown() {
	require.NoError(p.t, p.running.Stdin.Close())
	require.NoError(p.t, p.running.Wait(), "graceful shutdown of %v", p)
	p.running = nil
}

func (p *process) kill() {
	p.running.Kill()
	p.running = nil
}

var web = &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{MaxIdleConnsPerHost: 8}}

func (m *member) call(method, path string) (string, error) {
	request, err := http.NewRequest(method, "http://"+m.http+path, nil)
	if err != nil {
		return "", err
	}
	if m.group != "" {
		query := request.URL.Query()
		query.Set("group", m.group)
		request.URL.RawQuery = query.Encode()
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
	if m.group != "" {
		args = append(args, "--group", m.group)
	}
	operate(v, []*process{m.process}, args...)
}

// operate gives raftctl the addresses of several processes.
func operate(v version, processes []*process, args ...string) {
	t := processes[0].t
	t.Helper()
	var addrs []string
	for _, p := range processes {
		addrs = append(addrs, "http://"+p.http+"/raft")
	}
	what := fmt.Sprintf("raftctl (%s) %v succeeds on %v", v.name, args, processes)
	eventually(t, what, func() error {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		cmd := exec.CommandContext(ctx, v.raftctl, args...)
		cmd.Env = []string{"RAFTCTL_ADDR=" + strings.Join(addrs, ",")}
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
}

func eventually(t *testing.T, what string, try func() error) {
	t.Helper()
	launch.Await(t, what, try)
}
