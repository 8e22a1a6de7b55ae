//go:build unix

package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/internal/test/slow"
)

var lostRecords = flag.Int("lost-records", 100, "how many records to copy back; a multiple of 10")

// saveCopyBackScript stores the script of the manual where the drill's commands run.
func (d *drill) saveCopyBackScript() {
	if _, err := exec.LookPath("python3"); err != nil {
		d.Skip("the procedure needs python3")
	}
	script, err := os.ReadFile("../../examples/queue/copy-back.py")
	require.NoError(d, err)
	fileWith(d.T, d.dir, "copy-back.py", string(script))
}

func TestCopyBackScriptReadsAnEditedFile(t *testing.T) {
	slow.Test(t)
	d := &drill{T: t, dir: t.TempDir()}
	d.saveCopyBackScript()
	var posted atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { posted.Add(1) }))
	defer server.Close()
	const record = `{"field":"Jobs","key":"1","other":"absent","value":{"payload":"a"}}`
	run := func(file string) (string, error) {
		python := exec.Command("python3", filepath.Join(d.dir, "copy-back.py"), server.URL+"/jobs", "undo")
		python.Stdin = strings.NewReader(file)
		out, err := python.CombinedOutput()
		return string(out), err
	}

	out, err := run("\uFEFF" + record + "\r\n\r\n \n" + record + "\n\n")
	require.NoError(t, err, out)
	require.EqualValues(t, 2, posted.Load())

	out, err = run(record + "\n\n" + record[:20] + "\n" + record)
	require.Error(t, err)
	require.Contains(t, out, "line 3 is not JSON")
	require.EqualValues(t, 3, posted.Load())
}

// payloads returns the jobs of testdata/largequeue, oldest first.
func (g queues) payloads() (all []string) {
	file := filepath.Join(g.TempDir(), "backup")
	g.shell("raftctl backup "+file, nil)
	out, err := exec.Command(filepath.Join(g.bin, "queue"), "inspect", "state", file).Output()
	require.NoError(g, err)
	var state struct {
		Jobs map[uint64]struct{ Payload string }
	}
	require.NoError(g, json.Unmarshal(out, &state))
	for _, id := range slices.Sorted(maps.Keys(state.Jobs)) {
		all = append(all, state.Jobs[id].Payload)
	}
	return all
}

func TestLongDrillsCopyManyRecordsBack(t *testing.T) {
	d := &drill{T: t, bin: programs(t), env: os.Environ(), script: sections(t)["Copy lost records back"]}
	d.extraTime = time.Duration(*lostRecords) * 50 * time.Millisecond
	require.NoError(t, os.Remove(filepath.Join(d.bin, "queue")))
	require.NoError(t, os.Symlink(launch.Build(t, "./testdata/largequeue"), filepath.Join(d.bin, "queue")))
	g := queues{newProcesses(d)}
	d.saveCopyBackScript()
	for _, id := range []string{"n1", "n2", "n3"} {
		g.start(id)
	}
	d.shell("raftctl bootstrap", nil)
	for i := range 11 {
		g.call("n1", "POST", fmt.Sprint("/fill?jobs=", *lostRecords/10), fmt.Sprint("fill", i))
		if i%4 == 0 {
			d.shell("raftctl backup backups --keep 48", nil)
		}
	}
	var kept, lost []string
	for i, payload := range g.payloads() {
		if i%11 == 0 {
			kept = append(kept, payload)
		} else {
			lost = append(lost, payload)
		}
	}
	require.Len(t, lost, *lostRecords)
	require.Greater(t, len(lost[0]), 128<<10)
	require.Equal(t, fmt.Sprint(len(kept)), strings.TrimSpace(g.call("n1", "POST", "/purge", "mistake")))
	g.call("n3", "POST", "/jobs?payload=later", "later")
	g.awaitCopy("n3")
	d.shell("raftctl backup backups --keep 48", nil)

	d.steps = map[string]func(){
		"Stop n3.": func() {
			g.kill("n3")
			d.real = append(d.real, "1207", firstEntryOf(g.processes, "n3", "purge", "0"),
				"1222", firstEntryOf(g.processes, "n3", "enqueue", `"later"`))
		},
		"Start n3, and check the file lost.": func() { g.start("n3") },
	}
	d.follow()

	want, got := slices.Concat(kept, []string{"later"}, lost), g.payloads()
	require.Equal(t, len(want), len(got))
	for i := range want {
		require.Equal(t, want[i], got[i], "job %d", i)
	}
}
