//go:build unix

package main

import (
	"archive/zip"
	"encoding/json"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var eachMachine = flag.Bool("each-machine", false, "follow the runbook with a plain and a durable state machine")

// rareDrills follow the procedures that only TestLongDrillsWithEachMachine has time for.
var rareDrills = map[string]func(*drill){
	"Collect a bug report": bugReport, "The witness fills up": fullWitness, "A command crashes every member": crashingCommand,
	"A state has diverged": divergedState, "The stores have changed": changedStores, "Start a witness": newWitness,
}

// TestLongDrillsWithEachMachine follows the rare procedures on the plain library. It also follows the runbook on package service,
// with a state machine in memory and a durable one.
func TestLongDrillsWithEachMachine(t *testing.T) {
	if !*eachMachine {
		t.Skip("runs three dozen groups of processes: pass -each-machine")
	}
	bin, guide := programs(t), sections(t)
	buildWithMachines(t, filepath.Join(bin, "kv"))
	inMemory := maps.Clone(rareDrills)
	delete(inMemory, "The stores have changed") // examples/kv has no choice of stores
	for _, title := range []string{
		"A lost majority has started again", "Restore after the loss of all disks", "Restore as a new group",
	} {
		inMemory[title] = drills[title]
	}
	durable := map[string]func(*drill){
		"The disks are full": fullDatabases, "All databases are full": allDatabasesFull, "Only a database is left": lastDatabase,
		"Routine tasks": routineTasks,
	}
	maps.Copy(durable, inMemory)
	for _, title := range []string{
		"Replace a machine", "A volume is lost", "A log is corrupt", "The certificates have expired", "All addresses have changed",
		"The quorum is lost", "A member belongs to another group", "The first member has bootstrapped a second group",
	} {
		durable[title] = drills[title]
	}
	for machine, procedures := range map[string]map[string]func(*drill){"plain": rareDrills, "memory": inMemory, "durable": durable} {
		for title, run := range procedures {
			t.Run(machine+"/"+title, func(t *testing.T) {
				t.Parallel()
				run(&drill{T: t, bin: bin, script: guide[title], env: append(os.Environ(), "KV_MACHINE="+machine), onService: machine != "plain"})
			})
		}
	}
}

// buildWithMachines builds examples/kv together with testdata/machines.
func buildWithMachines(t *testing.T, program string) {
	const kv = "../../examples/kv"
	source, err := os.ReadFile(kv + "/member.go")
	require.NoError(t, err)
	before, after, found := strings.Cut(string(source), "config, store,")
	require.True(t, found, "the example has changed its call of service.RunMachine")
	member, overlay := filepath.Join(t.TempDir(), "member.go"), filepath.Join(t.TempDir(), "overlay.json")
	require.NoError(t, os.WriteFile(member, []byte(before+"config, machineFor(store, config),"+after), 0o600))
	files, err := json.Marshal(map[string]map[string]string{
		"Replace": {kv + "/member.go": member, kv + "/machines.go": "testdata/machines/machines.go"},
	})
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(overlay, files, 0o600))
	out, err := exec.Command("go", "build", "-overlay", overlay, "-o", program, kv).CombinedOutput()
	require.NoError(t, err, "%s", out)
}

// startHealthy starts three members, in which the key color is red.
func startHealthy(d *drill) *processes {
	g := newProcesses(d)
	g.start("n1", "n2", "n3")
	g.put("n1", "color", "red")
	g.isHealthy("red", "n1", "n2", "n3")
	for _, id := range []string{"n1", "n2", "n3"} {
		g.awaitCopy(id)
	}
	g.flags = []string{"--bootstrap=false"}
	return g
}

func (g *processes) isHealthy(color string, ids ...string) {
	g.Helper()
	for _, id := range ids {
		g.has(id, "color", color)
	}
	g.shell("raftctl members", []string{"no problems found"})
}

// inject gives members a fault of testdata/plain or testdata/machines, until end is called.
func (g *processes) inject(fault string, ids ...string) (end func()) {
	for _, id := range ids {
		require.NoError(g, os.WriteFile(g.data(id)+"."+fault, nil, 0o600))
	}
	return func() {
		for _, id := range ids {
			require.NoError(g, os.Remove(g.data(id)+"."+fault))
		}
	}
}

// writeUntilRefused writes through a member until the group reports a full disk.
func (g *processes) writeUntilRefused(id string) {
	require.Eventually(g, func() bool {
		_, err := g.do(http.MethodPut, id, "filler", strings.Repeat("x", 100<<10))
		return err != nil && strings.Contains(err.Error(), "disk full")
	}, patience, 10*time.Millisecond)
}

// addOthers starts n2 and n3 empty, and adds them to the group of n1.
func (g *processes) addOthers() {
	g.lose("n2", "n3")
	g.start("n2", "n3")
	g.shell(fmt.Sprintf("raftctl add n2=%s n3=%s", g.members["n2"].raft, g.members["n3"].raft), nil)
}

func bugReport(d *drill) {
	g := startHealthy(d)
	d.follow()
	report, err := zip.OpenReader(filepath.Join(g.dir, "report.zip"))
	require.NoError(d, err)
	defer report.Close()
	stacks, err := fs.ReadFile(report, "n1/goroutines.txt")
	require.NoError(d, err)
	require.Contains(d, string(stacks), "net/http.(*Server).Serve")
}

func newWitness(d *drill) {
	g := startHealthy(d)
	d.steps = map[string]func(){
		"Start n4 as a witness, with an empty directory.": func() {
			g.flags = append(g.flags, "--witness")
			g.start("n4")
		},
		"In RAFTCTL_ADDR, replace n3 with n4.": func() { g.ask("n1", "n2", "n4") },
	}
	d.follow()
	g.kill("n2", "n3")
	g.put("n1", "color", "green")
}

func fullWitness(d *drill) {
	g := startHealthy(d)
	g.flags = []string{"--bootstrap=false", "--witness", "--witness-limit=1MiB"}
	g.start("n4")
	g.flags = g.flags[:1]
	d.shell("raftctl add --remove n3 --witness n4="+g.members["n4"].raft, nil)
	g.ask("n1", "n2", "n4")
	g.isHealthy("red", "n1", "n2")
	g.kill("n2")
	g.writeUntilRefused("n1")
	g.lose("n2")
	d.steps = map[string]func(){"Start n2, empty if need be.": func() { g.start("n2") }}
	d.follow()
	g.put("n1", "color", "green")
	g.isHealthy("green", "n2")

	g.kill("n2")
	g.writeUntilRefused("n1")
	g.start("n5")
	d.shell("raftctl add --remove n2 n5="+g.members["n5"].raft, nil)
	g.ask("n1", "n4", "n5")
	g.put("n1", "color", "blue")
	g.isHealthy("blue", "n5")
}

func crashingCommand(d *drill) {
	g := startHealthy(d)
	correct := g.inject("panics", "n1", "n2", "n3")
	_, err := g.do(http.MethodPut, "n1", "color", "green")
	require.Error(d, err)
	// The last member may not learn that the command is committed.
	require.Eventually(d, func() bool {
		logs := g.members["n1"].Log() + g.members["n2"].Log() + g.members["n3"].Log()
		return strings.Contains(logs, "panic in the state machine at index")
	}, patience, 10*time.Millisecond)
	d.steps = map[string]func(){
		"Stop the members that still run.": func() {
			for _, id := range []string{"n1", "n2", "n3"} {
				g.members[id].Kill()
			}
		},
		"Find the command at the logged index. Correct the program, and start every member with it.": func() {
			correct()
			g.start("n1", "n2", "n3")
		},
	}
	d.follow()
	g.isHealthy("green", "n1", "n2", "n3")
}

func divergedState(d *drill) {
	g := startHealthy(d)
	correct := g.inject("skips", "n3")
	g.put("n3", "color", "green")
	correct()
	d.steps = map[string]func(){
		"Stop n3, move the contents of its directory away, and start it.": func() { g.rebuild("n3") },
	}
	d.follow()
	g.has("n3", "color", "green")
}

func changedStores(d *drill) {
	g := startHealthy(d)
	change := func(id string) {
		g.kill(id)
		g.lose(id)
		g.flags = []string{"--bootstrap=false", "--log", g.data(id) + ".log"}
		g.start(id)
		g.isHealthy("red", id)
		require.DirExists(d, g.data(id)+".log")
	}
	d.steps = map[string]func(){
		"Stop n1, empty it, and start it with the new options.": func() { change("n1") },
		"Do the same with n2, and then with n3.": func() {
			change("n2")
			change("n3")
		},
	}
	d.follow()
	g.put("n1", "color", "green")
}

func fullDatabases(d *drill) {
	g := startHealthy(d)
	g.inject("full", "n1", "n2")
	g.writeUntilRefused("n3")
	d.steps = map[string]func(){
		"Start n4 and n5 with larger disks and empty directories.": func() { g.start("n4", "n5") },
		"In RAFTCTL_ADDR, replace n1 and n2 with n4 and n5.":       func() { g.ask("n3", "n4", "n5") },
	}
	d.follow()
	g.has("n4", "color", "red")
	g.put("n5", "color", "green")
}

func allDatabasesFull(d *drill) {
	g := startHealthy(d)
	for _, addr := range d.asked() {
		for range 3 {
			g.put("n1", "color", "red")
			d.shell("raftctl snapshot --addr "+addr, nil)
		}
	}
	g.inject("full", "n1", "n2", "n3")
	g.writeUntilRefused("n3")
	g.start("n4", "n5")
	d.shell(fmt.Sprintf("raftctl add n4=%s n5=%s --remove n1,n2", g.members["n4"].raft, g.members["n5"].raft), nil)
	g.has("n4", "color", "red")
	g.put("n5", "color", "green")
}

// lastDatabase begins a new group with the database of a member whose log is lost.
func lastDatabase(d *drill) {
	g := startHealthy(d)
	g.kill("n1", "n2", "n3")
	d.shell("mv n1 n1.old && mkdir -m 700 n1 && mv n1.old/database n1/", nil)
	g.inject("founds", "n1")
	g.peers, g.flags = ",n1="+g.members["n1"].raft, nil
	g.start("n1")
	g.has("n1", "color", "red")
	g.addOthers()
	g.isHealthy("red", "n2", "n3")
}
