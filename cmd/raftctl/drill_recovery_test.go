//go:build unix

package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
)

// deletedTooMuch runs three members of examples/queue. A faulty script removes every job, and the runbook brings them back.
func deletedTooMuch(d *drill) {
	g := newProcesses(d)
	seeds := regexp.MustCompile(`n\d=`).ReplaceAllString(g.peers[1:], "")
	start := func(id string) {
		m := g.members[id]
		g.run(id, exec.Command(filepath.Join(g.bin, "queue"), "--id", id, "--seeds", seeds, "--addr", m.raft,
			"--http", m.http, "--dir", g.data(id)))
	}
	// call sends a request to a member until it succeeds. The key keeps a repeated request from running twice.
	call := func(id, method, path, key string) (body string) {
		require.Eventually(d, func() bool {
			r, _ := http.NewRequestWithContext(d.Context(), method, "http://"+g.members[id].http+path, nil)
			r.Header.Set("Idempotency-Key", key)
			response, err := http.DefaultClient.Do(r)
			if err != nil {
				return false
			}
			defer response.Body.Close()
			text, err := io.ReadAll(response.Body)
			body = string(text)
			return err == nil && response.StatusCode == http.StatusOK
		}, patience, 10*time.Millisecond, "%s %s", method, path)
		return body
	}
	for _, id := range []string{"n1", "n2", "n3"} {
		start(id)
	}
	g.await("status", "n1", "n2", "n3")
	d.shell("raftctl bootstrap", nil)
	const jobs = 20
	for i := range jobs {
		call("n1", "POST", fmt.Sprint("/jobs?payload=job", i), fmt.Sprint("add", i))
		if i == jobs/2 {
			d.shell("raftctl backup last-night.backup", nil)
		}
	}
	want := call("n1", "GET", "/jobs", "read")
	require.Equal(d, jobs, strings.Count(want, "payload"))
	for i := range jobs {
		call("n2", "DELETE", fmt.Sprint("/jobs/", i+1), fmt.Sprint("delete", i))
	}
	require.JSONEq(d, "[]", call("n3", "GET", "/jobs", "read"))

	d.steps = map[string]func(){
		"Stop the writers, and stop n3.": func() {
			g.kill("n3")
			d.real = append(d.real, "1207", firstEntryOf(g, "n3", "ack"))
		},
		"Start n3, and check the data.": func() {
			start("n3")
			require.JSONEq(d, want, call("n3", "GET", "/jobs", "read"))
		},
		"Start the writers.": func() { call("n1", "POST", "/jobs?payload=new", "new") },
	}
	d.follow()

	// The log also continues an older backup, with the same result.
	g.kill("n3")
	d.shell(strings.NewReplacer(d.real...).Replace(
		"queue inspect state /data/n3 --before 1207 --base last-night.backup --backup again.backup"), nil)
	d.shell("raftctl restore again.backup --yes", nil)
	require.JSONEq(d, want, call("n2", "GET", "/jobs", "read"))
}

// firstEntryOf returns the index of the first entry with the given command in the log of a stopped member.
func firstEntryOf(g *processes, id, command string) string {
	out, err := exec.Command(filepath.Join(g.bin, "queue"), "inspect", "log", g.data(id)).Output()
	require.NoError(g, err)
	for line := range strings.Lines(string(out)) {
		var e struct {
			Index   json.Number
			Command string
		}
		require.NoError(g, json.Unmarshal([]byte(line), &e))
		if e.Command == command {
			return e.Index.String()
		}
	}
	require.FailNow(g, "the log lacks the command", command)
	return ""
}
