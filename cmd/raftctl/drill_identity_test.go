//go:build unix

package main

import (
	"fmt"
	"os"
	"strings"

	"github.com/stretchr/testify/require"
)

// rebuild starts a member with an empty directory, in the safe form.
func (g *processes) rebuild(id string) {
	g.Helper()
	g.kill(id)
	require.NoError(g, os.Rename(g.data(id), g.data(id)+".other"))
	g.flags = []string{"--bootstrap=false"}
	g.start(id)
}

func importedMember(d *drill) {
	g := newProcesses(d)
	g.start("n1", "n2", "n3")
	g.put("n1", "color", "red")
	d.shell("raftctl members", []string{"no problems found"})
	d.shell("raftctl backup old.backup", nil)
	g.put("n1", "color", "green")
	g.kill("n1", "n2", "n3")
	g.lose("n3")
	d.shell(fmt.Sprintf("raftctl dir import %s old.backup --id n3%s", g.data("n3"),
		strings.ReplaceAll(g.peers, ",", " --voter ")), nil)
	d.shell("raftctl dir recover --yes n1 n3", []string{"are of two groups with one name"})
	g.start("n3", "n1", "n2")
	g.has("n1", "color", "green")

	d.steps = map[string]func(){
		"Stop n3, move the contents of its directory away, and start it.": func() {
			g.rebuild("n3")
		},
	}
	d.follow()
	g.has("n3", "color", "green")
}

func secondFounding(d *drill) {
	g := newProcesses(d)
	g.peers = ",n1=" + g.members["n1"].raft
	g.start("n1", "n2", "n3")
	g.put("n1", "color", "red")
	d.shell(fmt.Sprintf("raftctl add n2=%s n3=%s", g.members["n2"].raft, g.members["n3"].raft), nil)
	g.awaitCopy("n2")
	g.awaitCopy("n3")
	g.kill("n1", "n2", "n3")
	g.lose("n1")
	g.start("n1")
	g.put("n1", "color", "astray")
	g.start("n2", "n3")
	g.says("n1", "has stopped serving")

	d.steps = map[string]func(){
		"Stop n1, move its directory away, and start it without BootstrapIfEmpty.": func() {
			g.rebuild("n1")
		},
	}
	d.follow()
	g.has("n1", "color", "red")
}

func newAddresses(d *drill) {
	g := newProcesses(d)
	g.start("n1", "n2", "n3")
	g.put("n1", "color", "red")
	d.shell("raftctl members", []string{"no problems found"})
	d.shell(fmt.Sprintf("raftctl move n2=%s n3=%s", g.members["n3"].raft, g.members["n2"].raft),
		[]string{"there would be no quorum"})
	g.kill("n1", "n2", "n3")
	n1, n2, n3 := g.members["n1"], g.members["n2"], g.members["n3"]
	n1.raft, n2.raft, n3.raft = n2.raft, n1.raft, g.members["n4"].raft

	d.steps = map[string]func(){
		"Start all members on their directories, with the new addresses in Options.Peers.": func() {
			g.peers = fmt.Sprintf(",n1=%s,n2=%s,n3=%s", n1.raft, n2.raft, n3.raft)
			g.start("n1", "n2", "n3")
			g.has("n3", "color", "red")
		},
	}
	d.follow()
	g.put("n2", "color", "green")
}
