package history

import (
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/raft"
)

// operation is one thing that happens to a deployment. play reports whether it was possible.
type operation struct {
	name string
	// These are the weights with which the operation is drawn for each kind of system.
	attended, unattended, directed int
	play                           func(*run, dice) bool
}

var operations = []operation{
	{"add a machine", 2, 3, 3, (*run).addMachine},
	{"replace a machine", 3, 3, 2, (*run).replaceMachine},
	{"restart a machine", 1, 1, 1, (*run).restartMachine},
	{"halt a machine", 3, 3, 3, (*run).haltMachine},
	{"cut a machine off", 2, 2, 2, (*run).cutMachine},
	{"fail a zone", 1, 1, 1, (*run).failZone},
	{"bring machines back", 4, 4, 1, (*run).bringBack},
	{"lose a machine", 2, 2, 3, (*run).loseMachine},
	{"lose a zone", 1, 1, 1, (*run).loseZone},
	{"lose a disk", 2, 2, 2, (*run).loseDisk},
	{"readdress", 2, 3, 1, (*run).readdress},
	{"upgrade", 2, 1, 1, (*run).upgrade},
	{"roll back", 2, 1, 0, (*run).rollBack},
	{"drain", 6, 2, 3, (*run).drain},
	{"drain two at once", 2, 0, 1, (*run).drainTwo},
	{"give a command in an outage", 2, 0, 0, (*run).commandInOutage},
	{"switch off", 1, 1, 1, (*run).switchOff},
	{"rebalance", 4, 0, 0, (*run).rebalance},
	{"move a replica", 2, 0, 0, (*run).moveReplica},
	{"create a group", 2, 0, 0, (*run).create},
	{"delete a group", 2, 0, 0, (*run).deleteGroup},
	{"create by name", 0, 0, 3, (*run).createByName},
	{"delete by name", 0, 0, 2, (*run).deleteByName},
	{"create and delete at once", 0, 0, 2, (*run).createAndDelete},
	{"reuse a name", 0, 0, 2, (*run).reuseName},
	{"miss the reuse of a name", 0, 0, 2, (*run).missReuse},
	{"strand a majority", 0, 0, 1, (*run).strandMajority},
	{"restore a backup", 0, 0, 3, (*run).restoreBackup},
	{"split the network", 0, 0, 3, (*run).split},
	{"cut links one way", 0, 0, 3, (*run).cutOneWay},
	{"cut one link", 0, 0, 2, (*run).cutOneLink},
	{"garble messages", 0, 0, 3, (*run).garble},
	{"freeze a machine", 0, 0, 2, (*run).freeze},
	{"strike a move", 0, 0, 4, (*run).strikeMove},
	{"pause repair", 0, 0, 1, (*run).pauseRepair},
	{"fail a replica", 0, 0, 2, (*run).failReplica},
	{"break a tenant", 0, 0, 1, (*run).breakTenant},
	{"replace all by the probe", 0, 0, 2, (*run).replaceByProbe},
	{"upgrade all by the probe", 0, 0, 1, (*run).upgradeByProbe},
	{"lose a majority", 0, 0, 4, (*run).loseMajority},
	{"lose the directory", 0, 0, 2, (*run).loseDirectory},
	{"crash in a loop", 0, 0, 1, (*run).crashLoop},
}

const (
	operationsPerHistory = 20
	kindsPerHistory      = 4 // for a Directed system; each kind is played twice
	maxMachines          = 7 // at a time
	maxGroups            = 4
)

// Operations returns the names of the operations that a system with these traits can meet.
func Operations(t Traits) (names []string) {
	for _, o := range operations {
		if o.weight(t) > 0 {
			names = append(names, o.name)
		}
	}
	return names
}

func (o operation) weight(t Traits) int {
	switch {
	case t.Unattended:
		return o.unattended
	case t.Directed:
		return o.directed
	}
	return o.attended
}

// draw returns the random operations of a history. Each history leaves some kinds out, so that the other kinds
// interact more often.
func draw(d dice, t Traits) (list []operation) {
	urn := []operation{operations[0]}
	for _, o := range operations {
		if o.attended > 0 && !d.oneIn(4) { // skip the kinds that only a Directed system has, without using d
			urn = append(urn, slices.Repeat([]operation{o}, o.weight(t))...)
		}
	}
	for range operationsPerHistory {
		list = append(list, pick(d, urn))
	}
	return list
}

// drawFew is like draw for a [Directed] system, which has so many kinds of operations that a history uses only a few.
// Consecutive seeds cycle through the kinds for their first choice, so that every kind is played regularly.
func drawFew(seed uint64, d dice, only []string) (list []operation) {
	var urn []operation
	for _, o := range operations {
		if len(only) == 0 || slices.Contains(only, o.name) {
			urn = append(urn, slices.Repeat([]operation{o}, o.directed)...)
		}
	}
	all := slices.CompactFunc(slices.Clone(urn), func(a, b operation) bool { return a.name == b.name })
	few := []operation{all[seed%uint64(len(all))]}
	for range kindsPerHistory - 1 {
		few = append(few, pick(d, urn))
	}
	list = append(slices.Clone(few), few...)
	d.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	return list
}

func (r *run) addMachine(d dice) bool {
	if len(filter(r.machines, (*machine).exists)) >= maxMachines {
		return false
	}
	r.add(pick(d, zones), d)
	return true
}

// replaceMachine adds a machine, and takes an old one out of service.
func (r *run) replaceMachine(d dice) bool {
	old := pick(d, filter(r.machines, (*machine).serves))
	if old == nil || !r.addMachine(d) {
		return false
	}
	r.pause(d.upTo(5 * time.Second))
	if r.Unattended {
		if r.awaitSafeToLose(old) {
			r.decommission(old, true)
		}
		return true
	}
	_ = r.execute(r.begin(Command{Verb: Drain, From: old.ID}), 0) // execute checks the result
	if old.drained && d.oneIn(2) {
		r.decommission(old, true)
	}
	return true
}

func (r *run) restartMachine(d dice) bool {
	m := pick(d, filter(r.machines, (*machine).runs))
	if m != nil {
		r.halt(m, d.oneIn(2))
		r.boot(m)
	}
	return m != nil
}

func (r *run) haltMachine(d dice) bool {
	m := pick(d, filter(r.machines, (*machine).runs))
	if m != nil {
		r.halt(m, d.oneIn(3))
	}
	return m != nil
}

func (r *run) cutMachine(d dice) bool {
	m := pick(d, filter(r.machines, (*machine).runs))
	if m != nil {
		r.setCut(m, true)
	}
	return m != nil
}

func (r *run) zone(d dice) []*machine {
	zone := pick(d, zones)
	return filter(r.machines, func(m *machine) bool { return m.Zone == zone && !m.gone })
}

func (r *run) failZone(d dice) bool {
	victims := r.zone(d)
	for _, m := range victims {
		r.halt(m, false)
	}
	return len(victims) > 0
}

// bringBack ends the faults of one machine, or of all.
func (r *run) bringBack(d dice) bool {
	away := r.away()
	if len(away) > 0 && d.oneIn(3) {
		away = []*machine{pick(d, away)}
	}
	r.restore(away)
	r.healLinks()
	return len(away) > 0
}

func (r *run) away() []*machine {
	return filter(r.machines, func(m *machine) bool { return !m.gone && (!m.up || m.cut) })
}

func (r *run) restore(machines []*machine) {
	for _, m := range machines {
		if r.setCut(m, false); !m.up {
			r.boot(m)
		}
	}
}

func (r *run) loseMachine(d dice) bool {
	m := pick(d, filter(r.machines, (*machine).exists))
	if m == nil || !r.awaitSafeToLose(m) {
		return false
	}
	r.decommission(m, false)
	return true
}

// loseZone destroys the machines of a zone, and later starts a new one there.
func (r *run) loseZone(d dice) bool {
	victims := r.zone(d)
	if len(victims) == 0 || !r.awaitSafeToLose(victims...) {
		return false
	}
	for _, m := range victims {
		r.decommission(m, false)
	}
	r.pause(d.pause())
	r.add(victims[0].Zone, d)
	return true
}

func (r *run) loseDisk(d dice) bool {
	// To an autopilot, a removed machine with an empty disk is a new one.
	m := pick(d, filter(r.machines,
		func(m *machine) bool { return m.up && !(r.Unattended && m.closed) }))
	if m == nil || !r.awaitSafeToLose(m) {
		return false
	}
	r.halt(m, false)
	r.wipe(m)
	r.boot(m)
	return true
}

// readdress restarts machines at other addresses. Autopilots can handle any number of moves at once. Other systems
// move only one machine, because a rebalance needs a leader.
func (r *run) readdress(d dice) bool {
	movers := filter(r.machines, func(m *machine) bool { return d.oneIn(2) && m.up })
	if len(movers) == 0 {
		return false
	}
	if !r.Unattended {
		if movers = []*machine{pick(d, movers)}; !r.awaitSafeToLose(movers...) {
			return false
		}
	}
	for _, m := range movers {
		r.halt(m, d.oneIn(2))
		r.vacated = append(r.vacated, m.Addr)
	}
	for _, m := range movers {
		m.Addr = r.address(d)
		r.boot(m)
	}
	return true
}

// upgrade restarts some machines with the new version, one after the other.
func (r *run) upgrade(d dice) bool {
	old := filter(r.machines,
		func(m *machine) bool { return !d.oneIn(3) && m.up && m.Version == oldVersion })
	for _, m := range old {
		r.install(m, newVersion)
		r.pause(d.upTo(3 * time.Second))
	}
	return len(old) > 0
}

func (r *run) rollBack(d dice) bool {
	m := pick(d, filter(r.machines,
		func(m *machine) bool { return m.up && m.Version == newVersion && m.mayRevert }))
	if m != nil {
		r.install(m, oldVersion)
	}
	return m != nil
}

func (r *run) install(m *machine, version uint32) {
	r.halt(m, true)
	if m.Version = version; !m.upgraded {
		m.upgraded, m.mayRevert = true, true
		r.trackUpgrades(nil, nil)
	}
	r.boot(m)
}

// switchOff permanently stops a machine whose drain has succeeded, which must be safe.
func (r *run) switchOff(d dice) bool {
	m := pick(d, filter(r.machines, func(m *machine) bool { return m.drained && !m.gone }))
	if m != nil {
		r.decommission(m, d.oneIn(2))
	}
	return m != nil
}

// create bootstraps a group, if possible under the name of a deleted group. No fault happens until all initial voters
// count toward the quorum.
func (r *run) create(d dice) bool {
	name := r.freeName()
	founders := filter(r.machines,
		func(m *machine) bool { return m.serves() && !r.system.Holds(m.ID, name) })
	if len(founders) < 3 || len(r.live()) >= maxGroups {
		return false
	}
	d.Shuffle(len(founders), func(i, j int) { founders[i], founders[j] = founders[j], founders[i] })
	founders = founders[:3]
	// If one of these machines has ever deleted a replica of this name, repeat the group's deletion, so that this
	// machine learns of the deletion.
	if slices.ContainsFunc(founders, func(m *machine) bool { return r.left[replica{m.ID, name}] }) &&
		r.execute(r.begin(Command{Verb: Delete, Group: name}), 0) != nil {
		return false
	}
	g := &group{name: name, alias: name, tag: fmt.Sprintf("%s.%d/", name, len(r.groups))}
	r.groups = append(r.groups, g)
	r.logf("found %s on %v", name, ids(founders))
	var err error
	r.unlocked(func() { err = r.system.Found(name, ids(founders)) })
	r.Excuse(checkers.EarlyLoss, true)
	r.checkFounded(g, err)
	return true
}

func (r *run) freeName() raft.GroupID {
	for i := 1; ; i++ {
		name := raft.GroupID(fmt.Sprint("g", i))
		inUse := func(g *group) bool { return g.alias == name && !g.deleted }
		if !slices.ContainsFunc(r.groups, inUse) &&
			!slices.ContainsFunc(r.commands, func(c *command) bool { return c.Group == name }) {
			return name
		}
	}
}
