package history

import (
	"slices"
	"time"
)

// probeIsTrue is the checker for the readiness probe of a [Directed] system. The operations in this file rely only on
// that probe: they take one machine after the other down, as soon as all are ready. No group may lose its majority,
// and all machines must become ready in time.
const probeIsTrue = "the probe is true"

// awaitProbes returns at the first moment when all machines are ready.
func (r *run) awaitProbes() bool {
	var unready []*machine
	for end := time.Now().Add(mendingLimit); time.Now().Before(end); r.pause(100 * time.Millisecond) {
		running := filter(r.machines, (*machine).serves)
		r.unlocked(func() {
			unready = slices.DeleteFunc(running, func(m *machine) bool { return r.directed.Ready(m.ID) })
		})
		if len(unready) == 0 {
			return true
		}
	}
	r.failf(probeIsTrue, "without faults, %v are not ready after %v", ids(unready), mendingLimit)
	r.describe()
	return false
}

// roll calls do for each machine in random order, each time after all machines are ready. It reports whether it
// finished.
func (r *run) roll(d dice, do func(*machine)) bool {
	all := filter(r.machines, (*machine).serves)
	d.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	for _, m := range all {
		if !r.awaitProbes() {
			return false
		}
		if g := r.endangeredGroup(true, m); g != nil {
			r.failf(probeIsTrue, "all machines are ready, but %s has no majority without %s: %v", g.name,
				m.ID, g.conf)
			r.describe()
			return false
		}
		do(m)
	}
	return true
}

// replaceByProbe gives each machine an empty disk, as when they are installed again.
func (r *run) replaceByProbe(d dice) bool {
	return r.settle() && r.roll(d, func(m *machine) {
		r.halt(m, d.oneIn(2))
		r.wipe(m)
		r.boot(m)
	})
}

// upgradeByProbe restarts each machine with the new version, and checks that all unbroken groups reach that version.
func (r *run) upgradeByProbe(d dice) bool {
	if r.broken == nil && !r.settle() || !r.roll(d, func(m *machine) { r.install(m, newVersion) }) {
		return false
	}
	r.upgradeRest()
	lags := func(g *group) bool { return g != r.broken && g.conf.Version != newVersion }
	if !r.await(3*verdictDelay, func() bool { return !slices.ContainsFunc(r.live(), lags) }) {
		r.failf(everythingEnds, "after an upgrade, %s keeps its version", filter(r.live(), lags)[0].name)
	}
	return true
}
