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

// queues is three members of examples/queue.
type queues struct{ *processes }

func (g queues) start(id string) {
	m, seeds := g.members[id], regexp.MustCompile(`n\d=`).ReplaceAllString(g.peers[1:], "")
	g.run(id, exec.Command(filepath.Join(g.bin, "queue"), "--id", id, "--seeds", seeds, "--addr", m.raft,
		"--http", m.http, "--dir", g.data(id)))
}

// call sends a request to a member until it succeeds. The key keeps a repeated request from running twice.
func (g queues) call(id, method, path, key string) (body string) {
	require.Eventually(g, func() bool {
		r, _ := http.NewRequestWithContext(g.Context(), method, "http://"+g.members[id].http+path, nil)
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

const queuedJobs = 20

// loseJobs starts a queue, takes a backup while it adds jobs, and lets a faulty script remove the first of them. It also
// returns the list of jobs before that mistake.
func loseJobs(d *drill, lost int) (g queues, before string) {
	g = queues{newProcesses(d)}
	for _, id := range []string{"n1", "n2", "n3"} {
		g.start(id)
	}
	g.await("status", "n1", "n2", "n3")
	d.shell("raftctl bootstrap", nil)
	for i := range queuedJobs {
		g.call("n1", "POST", fmt.Sprint("/jobs?payload=job+%26+", i), fmt.Sprint("add", i))
		if i == queuedJobs/2 {
			d.shell("raftctl backup last-night.backup", nil)
		}
	}
	before = g.call("n1", "GET", "/jobs", "read")
	require.Equal(d, queuedJobs, strings.Count(before, "payload"))
	for i := range lost {
		g.call("n2", "DELETE", fmt.Sprint("/jobs/", i+1), fmt.Sprint("delete", i))
	}
	require.Equal(d, queuedJobs-lost, strings.Count(g.call("n3", "GET", "/jobs", "read"), "payload"))
	return g, before
}

// stopAndFindMistake stops n3, and replaces the runbook's index of the mistake by the real one.
func (g queues) stopAndFindMistake() {
	g.kill("n3")
	g.real = append(g.real, "1207", firstEntryOf(g.processes, "n3", "ack", "1"))
}

func deletedTooMuch(d *drill) {
	g, want := loseJobs(d, queuedJobs)
	d.steps = map[string]func(){
		"Stop the writers, and stop n3.": g.stopAndFindMistake,
		"Start n3, and check the data.": func() {
			g.start("n3")
			require.JSONEq(d, want, g.call("n3", "GET", "/jobs", "read"))
		},
		"Start the writers.": func() { g.call("n1", "POST", "/jobs?payload=new", "new") },
	}
	d.follow()

	// The member needs no backup for the same result.
	g.kill("n3")
	d.shell(strings.NewReplacer(d.real...).Replace("queue inspect state /data/n3 --before 1207 --backup again.backup"), nil)
	d.shell("raftctl restore again.backup --yes", nil)
	require.JSONEq(d, want, g.call("n2", "GET", "/jobs", "read"))
}

func copiedBack(d *drill) {
	for _, tool := range []string{"jq", "curl"} {
		if _, err := exec.LookPath(tool); err != nil {
			d.Skip("the procedure needs " + tool)
		}
	}
	const lost = 15
	g, before := loseJobs(d, lost)
	// After the mistake, a job is added, and the last old one is rightly removed.
	g.call("n1", "POST", "/jobs?payload=later", "later")
	g.call("n3", "DELETE", fmt.Sprint("/jobs/", queuedJobs), "done")
	g.call("n3", "GET", "/jobs", "read")
	d.steps = map[string]func(){
		"Stop n3.": func() {
			g.stopAndFindMistake()
			d.real = append(d.real, "1222", firstEntryOf(g.processes, "n3", "enqueue", `"later"`))
		},
		"Start n3, and check the file lost.": func() {
			g.start("n3")
			g.call("n1", "POST", "/jobs?payload=meanwhile", "meanwhile")
		},
	}
	d.follow()
	// The runbook says that its last command may be repeated.
	d.shell(strings.NewReplacer(d.real...).Replace(strings.TrimPrefix(d.script[len(d.script)-1], "$ ")), nil)

	type job struct{ Payload string }
	var want, got []job
	require.NoError(d, json.Unmarshal([]byte(before), &want))
	require.NoError(d, json.Unmarshal([]byte(g.call("n3", "GET", "/jobs", "read")), &got))
	require.ElementsMatch(d, append(want[:queuedJobs-1], job{"later"}, job{"meanwhile"}), got)
}

// firstEntryOf returns the index of the first entry with the given command and argument in the log of a stopped member.
func firstEntryOf(g *processes, id, command, argument string) string {
	out, err := exec.Command(filepath.Join(g.bin, "queue"), "inspect", "log", g.data(id)).Output()
	require.NoError(g, err)
	for line := range strings.Lines(string(out)) {
		var e struct {
			Index    json.Number
			Command  string
			Argument json.RawMessage
		}
		require.NoError(g, json.Unmarshal([]byte(line), &e))
		if e.Command == command && string(e.Argument) == argument {
			return e.Index.String()
		}
	}
	require.FailNow(g, "the log lacks the command", command)
	return ""
}
