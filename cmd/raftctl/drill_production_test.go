//go:build unix

package main

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/launch"
)

// production are the sections of the manual that take a service into production, in their order.
var production = []string{
	"Certificates", "Start the members", "Bootstrap the group", "Rotate and revoke",
	"Rolling restart", "Back up", "Pause side effects (held groups)",
}

// TestLongProduction follows those sections with one group of examples/queue. See [TestLongDrills].
func TestLongProduction(t *testing.T) {
	t.Parallel()
	d, guide := &drill{T: t, bin: programs(t), env: os.Environ()}, sections(t)
	for _, title := range production {
		d.script = append(d.script, guide[title]...)
	}
	g := newProcesses(d)
	n1, scratch := g.members["n1"], newProcess(t)
	g.members["scratch"] = scratch
	ca := filepath.Join(g.dir, "tls", "n1", "ca.crt")
	d.real = append(d.real, "localhost:7000", scratch.raft, "localhost:8080", scratch.http)
	url := func(id string) string { return "https://" + g.members[id].http }
	d.asked = func() []string {
		return []string{url("n1") + "/raft", url("n2") + "/raft", url("n3") + "/raft"}
	}

	commands := map[string]string{} // by the id of the member
	start := func(id string) { g.run(id, exec.Command("sh", "-c", "exec "+g.bin+"/"+commands[id])) }
	d.background = func(command string) {
		id := regexp.MustCompile(`--id (\S+)`).FindStringSubmatch(command)[1]
		commands[id] = command
		start(id)
	}
	restart := func(id string) func() {
		return func() {
			g.members[id].Stop()
			start(id)
			fetch(t, ca, http.MethodGet, url(id)+"/raft/readyz")
		}
	}
	d.steps = map[string]func(){
		"Start n2 and n3 in the same way.": func() {
			d.env = append(d.env, "RAFTCTL_CA="+ca)
			for _, id := range []string{"n2", "n3"} {
				m := g.members[id]
				commands[id] = strings.NewReplacer("--id n1", "--id "+id, "/n1 ", "/"+id+" ",
					"--addr "+n1.raft, "--addr "+m.raft, n1.http, m.http).Replace(commands["n1"])
				start(id)
			}
			for _, id := range []string{"n1", "n2", "n3"} {
				fetch(t, ca, http.MethodGet, url(id)+"/raft/healthz")
			}
		},
		"Stop n1 with SIGTERM. When it has exited, start it again.": func() {
			fetch(t, ca, http.MethodPost, url("n1")+"/jobs?payload=paint")
			restart("n1")()
		},
		"Do the same with n2.": restart("n2"),
		"Do the same with n3.": restart("n3"),
		"Check the data at localhost:8080. Then stop that member, and delete its directory.": func() {
			require.Contains(t, fetch(t, ca, http.MethodGet, "http://"+scratch.http+"/jobs"), "paint")
			g.kill("scratch")
			g.lose("scratch")
		},
	}
	d.follow()
	require.Contains(t, fetch(t, ca, http.MethodGet, url("n2")+"/jobs"), "paint")
}

// fetch repeats a request until it succeeds, and returns the body. It trusts the authority in ca.
func fetch(t *testing.T, ca, method, url string) (body string) {
	t.Helper()
	authority, err := os.ReadFile(ca)
	require.NoError(t, err)
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	require.True(t, config.RootCAs.AppendCertsFromPEM(authority))
	client := http.Client{Transport: &http.Transport{TLSClientConfig: config}}
	defer client.CloseIdleConnections()
	launch.Await(t, method+" "+url, func() error {
		r, err := http.NewRequestWithContext(t.Context(), method, url, nil)
		require.NoError(t, err)
		response, err := client.Do(r)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		body = string(text)
		if err == nil && response.StatusCode != http.StatusOK {
			err = fmt.Errorf("%s: %s", response.Status, body)
		}
		return err
	})
	return body
}

// TestRunbookHasAllAlerts: whoever is woken by an alert finds a section with its name in the runbook.
func TestRunbookHasAllAlerts(t *testing.T) {
	guide, err := os.ReadFile("../../docs/RUNBOOK.md")
	require.NoError(t, err)
	rules, err := os.ReadFile("../../contrib/prometheus/alerts.yml")
	require.NoError(t, err)
	alerts := regexp.MustCompile(`alert: (\w+)`).FindAllSubmatch(rules, -1)
	require.NotEmpty(t, alerts)
	for _, a := range alerts {
		require.Contains(t, string(guide), "\n### `"+string(a[1])+"`\n")
	}
}
