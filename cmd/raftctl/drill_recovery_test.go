//go:build unix

package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/test/launch"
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
		r, _ := http.NewRequestWithContext(g.Context(), method, "http://:secret@"+g.members[id].http+path, nil)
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
// returns the list of jobs before that mistake. Another job is rightly removed before the mistake.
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
			d.shell("raftctl backup backups --keep 48", nil)
		}
	}
	g.call("n1", "POST", "/jobs?payload=finished", "add finished")
	g.call("n1", "DELETE", fmt.Sprint("/jobs/", queuedJobs+1), "finished")
	g.beginMistake()
	before = g.call("n1", "GET", "/jobs", "read")
	require.Equal(d, queuedJobs, strings.Count(before, "payload"))
	for i := range lost {
		g.call("n2", "DELETE", fmt.Sprint("/jobs/", i+1), fmt.Sprint("delete", i))
	}
	require.Equal(d, queuedJobs-lost, strings.Count(g.call("n3", "GET", "/jobs", "read"), "payload"))
	return g, before
}

// beginMistake replaces the runbook's time shortly before the mistake by the present time.
func (g queues) beginMistake() {
	g.real = append(g.real, "2026-01-05T15:20:00Z", time.Now().UTC().Format(time.RFC3339Nano))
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

var clusterRecovery = flag.Bool("cluster-recovery", false, "undo a mistake in a cluster of real processes")

// The runbook says that the same commands serve a cluster, if each gets --group.
func TestLongDrillsUndoAMistakeInACluster(t *testing.T) {
	if !*clusterRecovery {
		t.Skip("writes over 10,000 commands to real processes: pass -cluster-recovery")
	}
	d := &drill{T: t, bin: programs(t), env: os.Environ()}
	require.NoError(t, os.Remove(filepath.Join(d.bin, "queue")))
	require.NoError(t, os.Symlink(launch.Build(t, "../../examples/tenants/server"), filepath.Join(d.bin, "queue")))
	command := regexp.MustCompile(`^\$ [^|]*`)
	for _, line := range sections(t)["A command has deleted too much"] {
		d.script = append(d.script, command.ReplaceAllString(line, "$0 --group acme "))
	}
	g := queues{newProcesses(d)}
	for _, id := range []string{"n1", "n2", "n3"} {
		g.start(id)
	}
	g.await("healthz", "n1", "n2", "n3")
	d.shell("raftctl bootstrap", nil)
	g.await("readyz", "n1", "n2", "n3")
	g.call("n1", "PUT", "/tenants/acme", "acme")
	g.call("n1", "PUT", "/tenants/other", "other")
	g.call("n1", "POST", "/tenants/acme/jobs?payload=early", "early")
	d.shell("raftctl backup backups --keep 48", nil)
	g.call("n1", "POST", "/tenants/acme/jobs?payload=late", "late")
	g.call("n1", "POST", "/tenants/acme/jobs?payload=finished", "add finished")
	g.call("n1", "DELETE", "/tenants/acme/jobs/3", "finished")
	g.beginMistake()
	want := g.call("n1", "GET", "/tenants/acme/jobs", "read")
	g.call("n2", "DELETE", "/tenants/acme/jobs/1", "mistake")
	g.call("n1", "POST", "/tenants/other/jobs?payload=unaffected", "unaffected")

	// Write enough for the snapshots to compact the mistake out of the live log.
	var writers sync.WaitGroup
	for writer := range 50 {
		writers.Go(func() {
			for i := range 105 {
				var job struct{ ID int }
				// After an error, the deletion fails the test.
				_ = json.Unmarshal([]byte(g.call("n3", "POST", "/tenants/acme/jobs?payload=x", fmt.Sprint("add", writer, i))), &job)
				g.call("n3", "DELETE", fmt.Sprint("/tenants/acme/jobs/", job.ID), fmt.Sprint("ack", job.ID))
			}
		})
	}
	writers.Wait()
	id := regexp.MustCompile(`acme\.[\w-]+`).FindString(ctl(t, 0, "members", "--group", "acme", "--addr", d.asked()[0],
		"--header", "Authorization: Bearer secret"))
	for i := range 3 {
		g.call("n3", "POST", "/tenants/acme/jobs?payload=x", fmt.Sprint("snapshot", i))
		g.call("n3", "POST", "/raft/snapshot?group="+id, "snapshot")
	}
	require.Eventually(t, func() bool {
		var status adminjson.Status
		return json.Unmarshal([]byte(g.call("n3", "GET", "/raft/status?group="+id, "read")), &status) == nil && status.Log.First > 100
	}, patience, 10*time.Millisecond, "the log is compacted")

	d.steps = map[string]func(){
		"Stop the writers, and stop n3.": func() {
			g.kill("n3")
			d.real = append(d.real, "1207", firstEntryOf(g.processes, "n3", "ack", "1", "--group", "acme"))
		},
		"Start n3, and check the data.": func() {
			g.start("n3")
			require.JSONEq(t, want, g.call("n3", "GET", "/tenants/acme/jobs", "read"))
			require.Contains(t, g.call("n3", "GET", "/tenants/other/jobs", "read"), "unaffected")
		},
		"Start the writers.": func() { g.call("n1", "POST", "/tenants/acme/jobs?payload=new", "new") },
	}
	d.follow()
}

func copiedBack(d *drill) {
	const lost = 15
	g, before := loseJobs(d, lost)
	d.saveCopyBackScript()
	g.call("n1", "POST", "/claims", "a job that only changes is not copied")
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
	d.shell(strings.NewReplacer(d.real...).Replace(strings.TrimPrefix(d.script[len(d.script)-2], "$ ")), nil)

	type job struct{ Payload string }
	var want, got []job
	require.NoError(d, json.Unmarshal([]byte(before), &want))
	require.NoError(d, json.Unmarshal([]byte(g.call("n3", "GET", "/jobs", "read")), &got))
	require.ElementsMatch(d, append(want[:queuedJobs-1], job{"later"}, job{"meanwhile"}), got)
}

// firstEntryOf returns the index of the first entry with the given command and argument in the log of a stopped member.
func firstEntryOf(g *processes, id, command, argument string, flags ...string) string {
	out, err := exec.Command(filepath.Join(g.bin, "queue"), append([]string{"inspect", "log", g.data(id)}, flags...)...).Output()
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
