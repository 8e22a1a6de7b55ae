//go:build unix

package main

import (
	"os"
	"testing"
)

// TestLongDrillsWithAutopilot follows the same sections of docs/RUNBOOK.md as [TestLongDrills], and
// the founding in docs/AUTOPILOT.md, with members that have seeds instead of first peers.
func TestLongDrillsWithAutopilot(t *testing.T) {
	bin := programs(t)
	try := func(file, title string, run func(*drill)) {
		t.Run(title, func(t *testing.T) {
			t.Parallel()
			script := sections(t, "../../docs/"+file)[title]
			run(&drill{T: t, bin: bin, script: script, env: os.Environ(), autopilot: true})
		})
	}
	for _, title := range []string{
		"A machine is gone", "A log is corrupt", "A volume is lost", "The quorum is lost",
		"A member belongs to another group", "All addresses have changed",
	} {
		try("RUNBOOK.md", title, drills[title])
	}
	try("AUTOPILOT.md", "Founding", func(d *drill) {
		g := newProcesses(d)
		g.flags = []string{"--bootstrap=false"}
		g.start("n1", "n2", "n3")
		d.follow()
		g.put("n2", "color", "red")
	})
}
