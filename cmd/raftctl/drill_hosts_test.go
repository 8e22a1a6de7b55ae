//go:build unix

package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/launch"
)

// shards is processes of examples/shards, with four groups.
type shards struct{ *processes }

var buildingShards sync.Mutex

func buildShards(d *drill) {
	buildingShards.Lock()
	defer buildingShards.Unlock()
	launch.Compile(d, "../../examples/shards", d.bin, ".")
}

// newShards starts n1 to n3 with some keys, and prepares n4 to n6.
func newShards(d *drill) shards {
	buildShards(d)
	g := shards{newProcesses(d)}
	g.members["n6"] = newProcess(d)
	d.env = append(d.env, "SHARDS_PASSWORD=secret")
	g.list("n1", "n2", "n3")
	g.flags = []string{"--bootstrap"}
	g.start("n1", "n2", "n3")
	g.flags = nil
	g.eachKey("n1", http.MethodPut, http.StatusNoContent)
	d.shell("raftctl members", []string{"no problems found"})
	return g
}

// list writes the layout, and makes raftctl ask the same processes.
func (g shards) list(ids ...string) {
	var all []map[string]string
	for _, id := range ids {
		all = append(all, map[string]string{"id": id, "raft": g.members[id].raft,
			"http": g.members[id].http})
	}
	text, err := json.Marshal(map[string]any{"shards": 4, "processes": all})
	require.NoError(g, err)
	// Running processes read the file, so replace it atomically.
	layout := filepath.Join(g.dir, "layout.json")
	require.NoError(g, os.WriteFile(layout+".new", text, 0o600))
	require.NoError(g, os.Rename(layout+".new", layout))
	g.ask(ids...)
}

func (g shards) start(ids ...string) {
	for _, id := range ids {
		args := append([]string{"serve", "--id", id, "--dir", g.data(id)}, g.flags...)
		g.run(id, exec.Command(filepath.Join(g.bin, "shards"), args...))
	}
	g.await("healthz", ids...)
}

// eachKey repeats a request for keys of all groups, until the answer has that status.
func (g shards) eachKey(id, method string, status int) {
	g.Helper()
	for key := range 8 {
		require.Eventually(g, func() bool {
			r, _ := http.NewRequestWithContext(g.Context(), method,
				fmt.Sprintf("http://%s/kv/%d", g.members[id].http, key), strings.NewReader("value"))
			response, err := http.DefaultClient.Do(r)
			return err == nil && response.Body.Close() == nil && response.StatusCode == status
		}, patience, 10*time.Millisecond, "%s of key %d", method, key)
	}
}

// serves requires that all groups have their keys, and take writes.
func (g shards) serves(id string) {
	g.Helper()
	g.eachKey(id, http.MethodGet, http.StatusOK)
	g.eachKey(id, http.MethodPut, http.StatusNoContent)
}

func replacedHosts(d *drill) {
	g := newShards(d)
	d.steps = map[string]func(){
		"Start n4, n5 and n6 with empty directories, and add them to RAFTCTL_ADDR.": func() {
			g.list("n1", "n2", "n3", "n4", "n5", "n6")
			g.start("n4", "n5", "n6")
		},
		"Switch n1, n2 and n3 off, and take them out of RAFTCTL_ADDR.": func() {
			g.kill("n1", "n2", "n3")
			g.list("n4", "n5", "n6")
		},
	}
	d.follow()
	g.serves("n4")
}

func readdressedHost(d *drill) {
	g := newShards(d)
	g.kill("n3")
	g.members["n3"].raft = launch.Addr(d)
	d.steps = map[string]func(){
		"Start n3 at its new address, with its directory.": func() {
			g.list("n1", "n2", "n3")
			g.start("n3")
		},
	}
	d.follow()
	g.kill("n1")
	g.serves("n3")
}

func deletedGroup(d *drill) {
	g := newShards(d)
	d.real = append(d.real, "acme", "01-of-4")
	g.kill("n3")
	d.steps = map[string]func(){"Start n3.": func() { g.start("n3") }}
	d.follow()
	g.kill("n3")
	d.shell("raftctl dir status n3 --json >out && grep 02-of-4 out && ! grep 01-of-4 out", nil)
}
