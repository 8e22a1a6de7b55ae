package history

import (
	"context"
	"os"
	"slices"
	"time"

	"github.com/jraft-go/jraft/node"
)

// diskOperations are played only on a cluster with [Traits].Disks. They are a list of their own, so that they don't
// change what a seed means on other systems.
var diskOperations = []operation{
	{name: "cut the power", directed: 2, play: (*run).cutPower},
	{name: "cut the power as a replica arrives", directed: 2, play: (*run).cutPowerAtArrival},
	{name: "cut the power as a replica leaves", directed: 2, play: (*run).cutPowerAtRemoval},
	{name: "damage a store", directed: 2, play: (*run).damageStore},
	{name: "fill a disk", directed: 2, play: (*run).fillDisk},
	{name: "move to disk or back", directed: 2, play: (*run).switchStorage},
	{name: "move all by the probe", directed: 1, play: (*run).switchAllByProbe},
	{name: "move a group after a backup", directed: 1, play: (*run).moveAfterBackup},
	{name: "lose a log", directed: 1, play: (*run).loseLog},
}

// drawWithDisks chooses the operations for a cluster with [Traits].Disks. Half of the kinds are faults of disks, unless
// only names none or nothing else.
func drawWithDisks(seed uint64, d dice, only []string) []operation {
	return twiceEach(d, slices.Concat(
		drawKinds(diskOperations, kindsPerHistory/2, seed, d, only), drawKinds(operations, kindsPerHistory/2, seed, d, only)))
}

// cutPower cuts the power of a voter, a zone or all machines, in the middle of one machine's writes.
func (r *run) cutPower(d dice) bool {
	g, m := r.pickTarget(d)
	if g == nil || !m.runs() {
		return false
	}
	blown := r.setFuses([]*machine{m}, pick(d, []diskEvent{anyChange, storeWrite, snapshotRenamed}), d.IntN(6))
	if d.oneIn(3) && r.backUp(g.alias, d) {
		b := r.backups[len(r.backups)-1]
		r.startCommandAnywhere(Command{Verb: Restore, Group: g.alias, Backup: b.archive, source: b}, d)
	}
	for i := 0; i < 20 && !m.Volume.IsOff(); i++ {
		r.askAll(write, []*machine{m}, g.alias)
		r.pause(d.upTo(100 * time.Millisecond))
	}
	blown(0)
	victims := append(pick(d, [][]*machine{nil, r.zone(d), filter(r.machines, (*machine).runs)}), m)
	r.switchPowerOff(victims)
	r.pause(d.upTo(3 * time.Second))
	r.restore(victims)
	return true
}

// setFuses plans a power cut on each of the machines. The returned function waits until the first one has lost power,
// or for the given time. It then removes the fuses, and returns the machines without power, which the caller must halt.
func (r *run) setFuses(machines []*machine, trigger diskEvent, passes int) func(time.Duration) []*machine {
	r.logf("%v will lose power %d changes after %s", ids(machines), passes, trigger)
	for _, m := range machines {
		m.Volume.setFuse(&fuse{trigger, passes})
	}
	return func(limit time.Duration) []*machine {
		r.await(limit, func() bool { return slices.ContainsFunc(machines, (*machine).lacksPower) })
		for _, m := range machines {
			m.Volume.setFuse(nil)
		}
		return filter(machines, (*machine).lacksPower)
	}
}

func (m *machine) lacksPower() bool { return m.Volume != nil && m.Volume.IsOff() }

func (r *run) switchPowerOff(machines []*machine) {
	r.observe()
	r.logf("%v lose power", ids(machines))
	for _, m := range machines {
		m.Volume.cutPower()
	}
	for _, m := range machines {
		r.halt(m, false)
	}
}

// cutPowerAtArrival cuts the power of a machine that has just created a store for a move, a new group or a restore. The
// machine often returns only when it is no longer meant to have that replica, or with its states in memory.
func (r *run) cutPowerAtArrival(d dice) bool {
	g, m := r.pickTarget(d)
	if g == nil {
		return false
	}
	r.addSpare(m.Zone, d)
	c := Command{Verb: Drain, From: m.ID}
	if d.oneIn(2) {
		c = Command{Verb: Create, Group: g.alias, From: m.ID}
		if d.oneIn(2) && r.backUp(g.alias, d) {
			b := r.backups[len(r.backups)-1]
			c.Verb, c.Backup, c.source = Restore, b.archive, b
		}
		r.retryCommand(Command{Verb: Delete, Group: g.alias}, 1, d)
	}
	blown := r.setFuses(filter(r.machines, (*machine).runs), storeCreation, pick(d, []int{1, 1 + d.IntN(30)}))
	r.startCommand(c, d)
	victims := blown(verdictDelay)
	r.switchPowerOff(victims)
	if d.oneIn(2) {
		r.retryCommand(Command{Verb: Delete, Group: g.alias}, 1, d)
	}
	r.pause(d.pause())
	if len(victims) > 0 && d.oneIn(3) && r.awaitSafeToLose(victims[0]) {
		victims[0].OnDisk = false
	}
	r.restore(victims)
	r.checkFilesAreFreed(victims)
	return len(victims) > 0
}

// cutPowerAtRemoval cuts the power of a machine while it deletes the files of a replica that has moved, or whose group
// was deleted.
func (r *run) cutPowerAtRemoval(d dice) bool {
	g, m := r.pickTarget(d)
	if g == nil || !m.runs() {
		return false
	}
	blown := r.setFuses([]*machine{m}, replicaRemoval, d.IntN(5))
	if len(r.live()) > 1 && d.oneIn(2) {
		r.startCommandAnywhere(Command{Verb: Delete, Group: g.alias}, d)
	} else {
		r.addSpare(m.Zone, d)
		r.startCommand(Command{Verb: Drain, From: m.ID}, d)
	}
	victims := blown(2 * verdictDelay)
	r.switchPowerOff(victims)
	r.pause(d.upTo(3 * time.Second))
	r.restore(victims)
	r.checkFilesAreFreed(victims)
	return len(victims) > 0
}

// addSpare adds a machine, unless replicas already have one to move to.
func (r *run) addSpare(zone string, d dice) {
	if len(filter(r.machines, (*machine).serves)) <= r.Voters {
		r.add(zone, d)
	}
}

// compactTarget chooses r.target, and usually makes its replicas compact their logs. In so short a history, a replica could
// otherwise compute a lost state from its own log.
func (r *run) compactTarget(d dice) {
	g, via := r.pickTarget(d)
	if g == nil || d.oneIn(4) {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), verdictDelay)
	defer cancel()
	for range 3 {
		for _, m := range r.machines {
			if n := r.member(m, g); n != nil {
				// A replica may be unable to take a snapshot because of another fault.
				r.unlocked(func() { _, _ = n.Snapshot(ctx) })
			}
		}
		r.askAll(write, []*machine{via, via}, g.alias)
		r.pause(time.Second / 2)
	}
}

// damageStore makes one replica's store fail or vanish. The machine's other replicas must not notice.
func (r *run) damageStore(d dice) bool {
	r.compactTarget(d)
	g := r.target
	m := pick(d, filter(r.machines, func(m *machine) bool { return g != nil && m.runs() && m.OnDisk && g.lists(m.ID) }))
	if m == nil || !r.awaitSafeToLose(m) {
		return false
	}
	dir := m.Volume.groupDir(g.name).StatePath()
	store := m.Volume.storeIn(dir)
	if store == nil {
		return false
	}
	r.panicked[replica{m.ID, g.name}] = true
	r.markChanged(m)
	switch d.IntN(4) {
	case 0:
		r.halt(m, false)
		r.logf("%s loses its store of %s", m.ID, g.name)
		r.checkRuns(m, os.RemoveAll(dir))
		r.boot(m)
		return true
	case 1:
		r.logf("a write of %s to its store of %s will fail", m.ID, g.name)
		store.FailWrite(d.IntN(2))
	default:
		r.logf("the store of %s on %s is damaged", g.name, m.ID)
		store.isDamaged.Store(true)
	}
	for range d.IntN(20) {
		r.askAll(write, []*machine{m}, g.alias)
		r.pause(d.upTo(100 * time.Millisecond))
	}
	r.audit(g.alias, m, node.Stale)
	store.Heal()
	if open := store.open.Load(); open != nil {
		// The daily check finds the damage that no read has met, and reports it to the replica.
		r.unlocked(func() { _ = open.Verify(context.Background()) })
	}
	r.checkMembersRun(m)
	if d.oneIn(2) {
		r.halt(m, d.oneIn(2))
		r.boot(m)
	}
	return true
}

// fillDisk leaves one machine without room for a replica, or without any room, while the cluster has other work.
func (r *run) fillDisk(d dice) bool {
	if !r.settle() {
		return false
	}
	m := pick(d, filter(r.machines, func(m *machine) bool { return m.serves() && m.OnDisk }))
	if m == nil {
		return false
	}
	free := pick(d, []int64{0, 0, 16 << 20})
	r.logf("the disk of %s has %d bytes free", m.ID, free)
	m.Volume.setFree(free)
	m.fullSince = time.Now()
	r.markChanged(m)
	r.pause(pick(d, []time.Duration{0, roomDelay}))
	restart := func(dice) bool {
		r.halt(m, d.oneIn(2))
		r.boot(m)
		return true
	}
	r.checkServed(filter(r.machines, (*machine).serves))
	pick(d, []func(dice) bool{restart, r.drain, r.drain, r.loseMachine, r.reuseName, r.restoreBackup})(d)
	r.pause(d.upTo(DeadAfter + verdictDelay))
	r.checkMembersRun(m)
	r.makeRoom(m)
	return true
}

// makeRoom ends the fault of fillDisk, if the machine has it.
func (r *run) makeRoom(m *machine) {
	if m.fullSince.IsZero() {
		return
	}
	r.logf("the disk of %s has room", m.ID)
	m.Volume.setFree(ampleSpace)
	m.fullSince = time.Time{}
	r.markChanged(m)
}

// switchStorage restarts a machine with its states in the other place, and sometimes takes that back at once.
func (r *run) switchStorage(d dice) bool {
	r.compactTarget(d)
	m := r.anywhere(d)
	// A replica that has moved to memory needs the state of another.
	if m == nil || (m.OnDisk && !r.awaitSafeToLose(m)) {
		return false
	}
	r.restartWith(m, !m.OnDisk, d)
	if d.oneIn(3) && r.awaitSafeToLose(m) {
		r.pause(d.upTo(2 * time.Second))
		r.restartWith(m, !m.OnDisk, d)
	}
	return true
}

func (r *run) restartWith(m *machine, onDisk bool, d dice) {
	r.halt(m, d.oneIn(2))
	m.OnDisk = onDisk
	r.boot(m)
}

// switchAllByProbe moves the whole cluster to disk or to memory, by a rolling restart that only the probes pace.
func (r *run) switchAllByProbe(d dice) bool {
	r.compactTarget(d)
	onDisk := d.oneIn(2) || !slices.ContainsFunc(r.machines, func(m *machine) bool { return m.runs() && m.OnDisk })
	return r.settle() && r.roll(d, func(m *machine) { r.restartWith(m, onDisk, d) })
}

// loseLog deletes a machine's shared log, and leaves its snapshots and stores. The cluster must refill it without an operator.
func (r *run) loseLog(d dice) bool {
	if !r.settle() {
		return false
	}
	g, m := r.pickTarget(d)
	if g == nil || !m.serves() || !r.awaitSafeToLose(m) {
		return false
	}
	r.halt(m, d.oneIn(2))
	r.logf("%s loses its log", m.ID)
	r.loseVotes(m, r.groups)
	r.directed.WipeLog(m.ID)
	m.wiped, m.mayRevert, m.holdings = true, false, nil
	r.boot(m)
	return r.settle()
}
