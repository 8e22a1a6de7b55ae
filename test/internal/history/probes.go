package history

import (
	"slices"
	"time"
)

// probeIsTrue names the check that readiness probes can safely pace a rolling restart. The test stops the next machine
// as soon as all report ready. No group may lose its majority, and all machines must become ready in time.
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

// roll performs a rolling operation. For each machine, in random order, it waits until all machines report ready, and
// then runs the callback. It reports whether it got through all machines.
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

// replaceByProbe simulates a rolling reinstall. It restarts each machine with an empty disk, as soon as all readiness
// probes pass.
func (r *run) replaceByProbe(d dice) bool {
	return r.settle() && r.roll(d, func(m *machine) {
		r.halt(m, d.oneIn(2))
		r.wipe(m)
		r.boot(m)
	})
}

// upgradeByProbe performs a rolling upgrade, paced by the readiness probes. It checks that every group reaches the new
// version, except a group that the test has broken on purpose.
func (r *run) upgradeByProbe(d dice) bool {
	if (r.broken == nil && !r.settle()) || !r.roll(d, func(m *machine) { r.install(m, newVersion) }) {
		return false
	}
	r.upgradeRest()
	lags := func(g *group) bool { return g != r.broken && g.conf.Version != newVersion }
	if !r.await(3*verdictDelay, func() bool { return !slices.ContainsFunc(r.live(), lags) }) {
		r.failf(everythingEnds, "after an upgrade, %s keeps its version", filter(r.live(), lags)[0].name)
	}
	return true
}
