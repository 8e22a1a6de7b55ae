package history

import (
	"slices"
	"time"
)

// wayBackIsKept names the check that moves lose no command since the last backup, and that the health report asks for a backup
// before the last machines with such a command are switched off.
const wayBackIsKept = "the way back is kept"

// purgeDelay is how long a Host takes after its start to erase the removed groups from a small log.
const purgeDelay = 70 * time.Second

// moveAfterBackup drains all voters of a group, one after the other, with writes and power cuts in between.
func (r *run) moveAfterBackup(d dice) bool {
	if !r.settle() || len(r.live()) == 0 {
		return false
	}
	g, _ := r.pickTarget(d)
	voters := filter(r.machines, func(m *machine) bool { return m.runs() && g.conf.IsVoter(m.ID) })
	for _, m := range filter(r.machines, (*machine).runs) {
		var err error
		r.unlocked(func() { err = r.directed.ReportBackup(m.ID) })
		if err != nil {
			r.failf(wayBackIsKept, "%s does not store the time of a backup: %v", m.ID, err)
		}
	}
	// A disk that was full may still be evicting its archive.
	r.pause(verdictDelay)
	var items []int
	for _, m := range voters {
		for range 10 + d.IntN(30) {
			if c := r.ask(write, g.alias, r.anywhere(d)); c.succeeded() && r.arrived[c.item] == g {
				items = append(items, c.item)
			}
		}
		canReplace := func(other *machine) bool { return other.serves() && other.Zone == m.Zone && !g.lists(other.ID) }
		if !slices.ContainsFunc(r.machines, canReplace) {
			r.add(m.Zone, d)
		}
		// The error can be ignored, because r.execute itself checks the command's result.
		_ = r.execute(r.begin(Command{Verb: Drain, From: m.ID}), 0)
		if d.oneIn(2) {
			r.switchPowerOff([]*machine{m})
			r.boot(m)
		}
	}
	r.pause(pick(d, []time.Duration{verdictDelay, purgeDelay}))
	r.checkWayBack(g, items)
	return true
}

// checkWayBack reads the directory of each machine in turn. The items were acknowledged after the last backup.
func (r *run) checkWayBack(g *group, items []int) {
	nowhere, onlyOnDrained := items, items
	for _, m := range filter(r.machines, (*machine).runs) {
		r.halt(m, true)
		logged, err := r.directed.LoggedItems(m.ID, g.name)
		r.boot(m)
		if err != nil {
			r.failf(wayBackIsKept, "the entries of %s on %s can't be read: %v", g.name, m.ID, err)
		}
		lacks := func(item int) bool { return !slices.Contains(logged, item) }
		nowhere = filter(nowhere, lacks)
		if !m.drained {
			onlyOnDrained = filter(onlyOnDrained, lacks)
		}
	}
	if len(nowhere) > 0 {
		r.failf(wayBackIsKept, "no machine has the commands %v of %s", nowhere, g.name)
	}
	if len(onlyOnDrained) == 0 {
		return
	}
	r.Counts["ways back over drained machines"]++
	warns := func() (asks bool) {
		via := pick(r.choices, filter(r.machines, (*machine).runs))
		r.unlocked(func() { asks = r.directed.AsksForBackup(via.ID) })
		return asks
	}
	if !r.await(3*verdictDelay, warns) {
		r.failf(wayBackIsKept, "only drained machines have the commands %v of %s, and nothing warns", onlyOnDrained, g.name)
	}
}
