package compat

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/test/internal/namespace"
)

// These variables pass the programs into the namespaces, in which Go could fetch no module.
const guideOf15, guideUnchanged, guideWithTheStep = "JRAFT_GUIDE_OF_15", "JRAFT_GUIDE_UNCHANGED", "JRAFT_GUIDE_WITH_THE_STEP"

// The program of release 15's guide runs without TLS on three machines. It moves to this release by the changelog's step.
func TestLongGroupWithoutTLSUpgradesBeyondLoopback(t *testing.T) {
	long(t)
	if !namespace.IsInside() {
		buildGuides(t)
	}
	namespace.Run(t, syscall.CLONE_NEWNET, []string{"tcp"}, func(t *testing.T, _ string) {
		namespace.MakeBridge(t)
		machines := []*guideMachine{{t: t, host: 11}, {t: t, host: 12}, {t: t, host: 13}}
		for _, m := range machines {
			m.dir = t.TempDir()
			m.start(guideOf15, "-bootstrap")
		}
		stopWriting := writeSettings(t, machines)

		for _, m := range machines {
			m.awaitWrite()
			m.stop()
			m.start(guideUnchanged)
			m.process.AwaitLog("or WithPlaintext")
			m.stop()
			m.start(guideWithTheStep)
			m.awaitWrite()
		}

		acknowledged := stopWriting()
		require.NotEmpty(t, acknowledged)
		for i, name := range acknowledged {
			launch.Await(t, "the setting is read", func() error {
				value, err := machines[i%len(machines)].ask(http.MethodGet, "/settings/"+name)
				require.True(t, err != nil || strings.Contains(value, "written"), "%s is %q", name, value)
				return err
			})
		}
	})
}

func buildGuides(t *testing.T) {
	old := release15.source(t)
	require.NoError(t, os.Setenv(guideOf15, old.build(t, "examples/settings")))
	const listen = "tcptransport.Listen(*raftAddr"
	for variable, step := range map[string]string{guideUnchanged: "", guideWithTheStep: ", tcptransport.WithPlaintext()"} {
		var files []string
		dir := t.TempDir()
		for _, name := range []string{"main.go", "store.go"} {
			text, err := os.ReadFile(old.path("examples/settings/" + name))
			require.NoError(t, err)
			files = append(files, filepath.Join(dir, name))
			require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(strings.Replace(string(text), listen, listen+step, 1)), 0o600))
		}
		require.NoError(t, os.Setenv(variable, checkout(t).compile(t, ".", "settings", files...)))
	}
}

// guideMachine runs the guide's program in a network namespace of its own.
type guideMachine struct {
	t       *testing.T
	host    byte
	dir     string
	process *launch.Process
}

func (m *guideMachine) id() string { return fmt.Sprint("n", m.host) }

func (m *guideMachine) start(program string, flags ...string) {
	ip := namespace.IP(m.host)
	peers := fmt.Sprintf("n11=%s:7000,n12=%s:7000,n13=%s:7000", namespace.IP(11), namespace.IP(12), namespace.IP(13))
	cmd := exec.Command("sh", append([]string{"-c", `read connected; "$@"; read stopped`, "sh", os.Getenv(program),
		"-id", m.id(), "-addr", ip + ":7000", "-http", ip + ":8080", "-peers", peers}, flags...)...)
	// The shell keeps the namespace after the program has ended, and takes the program with it.
	cmd.Dir, cmd.SysProcAttr = m.dir, &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWPID}
	m.process = launch.Start(m.t, m.id(), cmd)
	namespace.Connect(m.t, m.id(), m.process.Pid(), m.host)
	_, err := io.WriteString(m.process.Stdin, "\n")
	require.NoError(m.t, err)
}

func (m *guideMachine) stop() {
	namespace.Prepare(m.t, m.dir, "ip link delete "+m.id())
	m.process.Kill()
}

func (m *guideMachine) ask(method, path string) (string, error) {
	client := http.Client{Timeout: time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	request, err := http.NewRequest(method, "http://"+namespace.IP(m.host)+":8080"+path, nil)
	if err != nil {
		return "", err
	}
	response, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", response.Status, body)
	}
	return string(body), err
}

func (m *guideMachine) set(name string) error {
	_, err := m.ask(http.MethodPost, "/settings?set="+url.QueryEscape(name+"=written"))
	return err
}

func (m *guideMachine) awaitWrite() {
	launch.Await(m.t, m.id()+" writes", func() error { return m.set("probe") })
}

// writeSettings writes through every machine. The result stops that, and returns the names of the acknowledged settings.
func writeSettings(t *testing.T, machines []*guideMachine) (stop func() []string) {
	var mu sync.Mutex
	var acknowledged []string
	var writers sync.WaitGroup
	done := make(chan struct{})
	for _, m := range machines {
		writers.Go(func() {
			for i := 0; ; i++ {
				select {
				case <-done:
					return
				case <-time.After(20 * time.Millisecond):
				}
				if name := fmt.Sprint(m.id(), "-", i); m.set(name) == nil {
					mu.Lock()
					acknowledged = append(acknowledged, name)
					mu.Unlock()
				}
			}
		})
	}
	stop = sync.OnceValue(func() []string {
		close(done)
		writers.Wait()
		return acknowledged
	})
	t.Cleanup(func() { stop() })
	return stop
}
