//go:build unix

package main

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestLongProduction does what docs/PRODUCTION.md says, from first command to last, with one
// group. See [TestLongDrills].
func TestLongProduction(t *testing.T) {
	t.Parallel()
	d := &drill{T: t, bin: programs(t), env: os.Environ()}
	text, err := os.ReadFile("../../docs/PRODUCTION.md")
	require.NoError(t, err)
	for _, block := range regexp.MustCompile("(?ms)^```\n(.*?)\n```$").FindAllSubmatch(text, -1) {
		d.script = append(d.script, strings.Split(string(block[1]), "\n")...)
	}
	g := newProcesses(d)
	trial := newProcess(t)
	g.members["trial"] = trial
	d.real = append(d.real, "localhost:7000", trial.raft, "localhost:8080", trial.http)
	started := map[string]string{} // the commands, by the id of the member
	d.background = func(command string) {
		id := regexp.MustCompile(`--id (\S+)`).FindStringSubmatch(command)[1]
		started[id] = command
		g.run(id, exec.Command("sh", "-c", "exec "+g.bin+"/"+command))
	}
	again := func(id string) func() {
		return func() {
			g.members[id].Stop()
			g.start(id)
		}
	}
	d.steps = map[string]func(){
		"start n2 and n3 in the same way, but with --bootstrap=false": func() {
			require.Contains(t, started["n1"], g.peers[1:], "n1 has other peers")
			g.secure, g.flags = true, []string{"--bootstrap=false"}
			g.start("n2", "n3")
			g.put("n1", "color", "red")
		},
		"see that /raft/readyz of n1, n2 and n3 answers 200": func() {
			g.await("readyz", "n1", "n2", "n3")
		},
		"stop n1 with SIGTERM, and start it with the new program when it has ended": again("n1"),
		"do the same with n2": again("n2"),
		"do the same with n3": again("n3"),
		"read a key from localhost:8080, stop the trial, and remove its directory": func() {
			g.has("trial", "color", "red")
			g.kill("trial")
			g.lose("trial")
		},
	}
	for _, command := range installs {
		d.steps[command] = func() {} // programs has run it
	}
	d.follow()
	g.has("n2", "color", "red")
}

// TestRunbookHasAllAlerts: whoever is woken by an alert finds it in the runbook.
func TestRunbookHasAllAlerts(t *testing.T) {
	guide, err := os.ReadFile("../../docs/RUNBOOK.md")
	require.NoError(t, err)
	rules, err := os.ReadFile("../../contrib/prometheus/alerts.yml")
	require.NoError(t, err)
	alerts := regexp.MustCompile(`alert: (\w+)`).FindAllSubmatch(rules, -1)
	require.NotEmpty(t, alerts)
	for _, a := range alerts {
		require.Contains(t, string(guide), "`"+string(a[1])+"`")
	}
}
