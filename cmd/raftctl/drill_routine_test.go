//go:build unix

package main

// routine are the sections of the manual that need no fault, in the order in which one group goes through them.
var routine = []string{
	"Rolling restart", "Add or remove members", "Transfer leadership", "Back up", "Back up on a schedule", "Try a backup",
	"Restore into the running group", "Move a member to another address",
}

// routineTasks follows those sections with one group.
func routineTasks(d *drill) {
	guide := sections(d.T)
	for _, title := range routine {
		d.script = append(d.script, guide[title]...)
	}
	g := startHealthy(d)
	restart := func(id string) func() {
		return func() {
			g.members[id].Stop()
			g.start(id)
		}
	}
	peers := g.peers
	d.steps = map[string]func(){
		"Stop n1 with SIGTERM. When it has exited, start it again.": restart("n1"),
		"Do the same with n2.": restart("n2"),
		"Do the same with n3.": restart("n3"),

		"Start n4 and n5 with empty directories.": func() {
			g.start("n4")
			g.peers = "," // a new member needs no Options.Peers
			g.start("n5")
			g.peers = peers
		},
		"Stop n4 and n5, and delete their directories.": func() {
			g.kill("n4", "n5")
			g.lose("n4", "n5")
		},

		"Start your program with that id, directory and address.": func() {
			g.members["scratch"] = g.members["n5"]
			g.start("scratch")
		},
		"Check its data. Then stop it, and delete its directory.": func() {
			g.has("scratch", "color", "red")
			g.kill("scratch")
			g.lose("scratch")
		},

		"Stop all writers.":  func() { g.put("n1", "color", "wrong") },
		"Start the writers.": func() { g.isHealthy("red", "n1", "n2", "n3") },

		"Stop n3.": func() { g.members["n3"].Stop() },
		"Start n3 at the new address, with its directory.": func() {
			g.members["n3"].raft = g.members["n4"].raft
			g.start("n3")
		},
	}
	d.follow()
	g.kill("n1") // n3 has kept its vote
	g.put("n3", "color", "green")
}
