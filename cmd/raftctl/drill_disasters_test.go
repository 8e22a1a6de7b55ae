//go:build unix

package main

import (
	"fmt"
	"os"
	"strings"

	"github.com/stretchr/testify/require"
)

// loseAllDisks leaves nothing of a group but the file state.backup, in which the key color is red.
func loseAllDisks(d *drill) *processes {
	g := startHealthy(d)
	d.shell("raftctl backup state.backup", nil)
	g.put("n1", "color", "lost")
	g.kill("n1", "n2", "n3")
	g.lose("n1", "n2", "n3")
	return g
}

func lostDisks(d *drill) {
	g := loseAllDisks(d)

	// An operator who has not read the manual is told the way.
	g.start("n2")
	g.says("n2", "has lost all its disks, one of its voters must start once with Options.Bootstrap set to BootstrapIfEmpty")
	d.shell("raftctl bootstrap --addr "+d.asked()[1], []string{"BootstrapIfEmpty...raftctl dir import"})

	d.steps = map[string]func(){
		"Keep the clients away. Start n1, n2 and n3 with empty directories, and only n1 with BootstrapIfEmpty.": func() {
			g.start("n3")
			g.flags = []string{"--bootstrap=true"}
			g.start("n1")
		},
		"Restart n1 without BootstrapIfEmpty, and let the clients back in.": func() {
			g.members["n1"].Stop()
			g.flags = []string{"--bootstrap=false"}
			g.start("n1")
		},
	}
	d.follow()
	g.isHealthy("red", "n1", "n2", "n3")
	g.put("n2", "color", "green")
}

func importedGroup(d *drill) {
	g := loseAllDisks(d)
	d.steps = map[string]func(){
		"Stop all members of the old group. Empty the directories, and remove any database of the state machine.": func() {},
		"Do the same on the machines of n2 and n3. Then start all three.": func() {
			for _, id := range []string{"n2", "n3"} {
				d.shell(fmt.Sprintf("raftctl dir import %s state.backup --id %[1]s%s", id, strings.ReplaceAll(g.peers, ",", " --voter ")), nil)
			}
			g.peers = ",n5=" + g.members["n5"].raft // the manual says that Options.Peers don't matter
			g.start("n1", "n2", "n3")
		},
	}
	d.follow()
	g.isHealthy("red", "n1", "n2", "n3")
	g.put("n2", "color", "green")
}

// returnedMajority lets two members that a recovery has given up return twice: with their data, and then empty but with
// the options of their first start.
func returnedMajority(d *drill) {
	const advice = "start it empty with Options.Bootstrap set to BootstrapNever"
	g := startHealthy(d)
	g.kill("n1", "n2", "n3")
	d.shell("raftctl dir recover n1 --yes", nil)
	g.start("n2", "n3")
	g.put("n2", "color", "astray")
	g.start("n1")
	g.says("n2", "this member has stopped serving")
	g.says("n3", "this member has stopped serving")
	g.put("n1", "color", "green")

	d.steps = map[string]func(){
		"Stop n2 and n3, and move the contents of their directories away.": func() {
			g.kill("n2", "n3")
			d.shell("raftctl dir log n2", nil)
			for _, id := range []string{"n2", "n3"} {
				require.NoError(d, os.Rename(g.data(id), g.data(id)+".old"))
			}
		},
		"Start n2 and n3.": func() {
			g.flags = nil
			g.start("n2", "n3")
			g.says("n2", advice)
			g.says("n3", advice)
			g.kill("n2", "n3")
			g.lose("n2", "n3")

			g.flags = []string{"--bootstrap=false"}
			g.start("n2", "n3")
		},
	}
	d.follow()
	g.isHealthy("green", "n1", "n2", "n3")
}
