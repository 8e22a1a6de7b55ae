//go:build unix

package main

import (
	"os"
	"testing"
)

// TestLongDrillsWithAutopilot follows the same sections of the manual as [TestLongDrills], and
// the bootstrap in docs/operate/DEPLOY.md, with members that have seeds instead of first peers.
func TestLongDrillsWithAutopilot(t *testing.T) {
	bin := programs(t)
	try := func(title string, run func(*drill)) {
		t.Run(title, func(t *testing.T) {
			t.Parallel()
			script := sections(t)[title]
			run(&drill{T: t, bin: bin, script: script, env: os.Environ(), autopilot: true})
		})
	}
	for _, title := range []string{
		"Replace a machine", "A log is corrupt", "A volume is lost", "The quorum is lost",
		"A member belongs to another group", "All addresses have changed",
	} {
		try(title, drills[title])
	}
	for title, run := range autopilotDrills {
		try(title, run)
	}
}

// autopilotDrills follow the sections that only a group with the autopilot has.
var autopilotDrills = map[string]func(*drill){
	"Bootstrap the group": func(d *drill) {
		g := newProcesses(d)
		g.flags = []string{"--bootstrap=false"}
		g.start("n1", "n2", "n3")
		d.follow()
		g.put("n2", "color", "red")
	},
	"Bootstrap again after the loss of all disks": func(d *drill) {
		g := loseAllDisks(d)
		d.steps = map[string]func(){
			"Keep the clients away, and start the members with empty directories.": func() { g.start("n1", "n2", "n3") },
		}
		d.follow()
		g.isHealthy("red", "n1", "n2", "n3")
	},
}
