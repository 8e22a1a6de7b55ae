package matrix

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/netproxy"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/test/internal/table"
)

// role names the machines that a condition affects. See the fields of [world].
type role string

const (
	onLeader    role = "leader"
	onSubject   role = "subject"
	onBystander role = "bystander"
	onNewcomer  role = "newcomer"
	// onVoters means all founders that still have their data.
	onVoters role = "voters"
)

// condition is a fault or a circumstance that lasts.
type condition struct {
	name string
	// roles has a cell for each element. It is nil if the condition affects no particular machine.
	roles []role
	// harm is what the condition does to the machines in the role.
	harm harm
	// sign is a regular expression for the words by which a health report may name the condition, instead of naming a machine.
	sign string
	// stretch multiplies the bound of the operation, unless it is 0.
	stretch int
	// fits, if set, chooses the cells in which the condition is played.
	fits func(cell) bool
	// prepare runs before the groups are founded.
	prepare, begin, end step
}

// step changes the machines in a condition's role.
type step func(w *world, affected []*machine) error

func (s step) run(w *world) error {
	if s == nil {
		return nil
	}
	return s(w, w.affected())
}

func each(f func(*world, *machine) error) step {
	return func(w *world, affected []*machine) (err error) {
		for _, m := range affected {
			err = errors.Join(err, f(w, m))
		}
		return err
	}
}

// set is like [each], for a change that can't fail.
func set(f func(*world, *machine)) step {
	return each(func(w *world, m *machine) error {
		f(w, m)
		return nil
	})
}

var conditions = []condition{
	{name: "none", fits: func(c cell) bool { return c.setup.timing == throughout }},
	{name: "full", roles: []role{onLeader, onSubject, onBystander, onNewcomer, onVoters}, harm: full, begin: fillLogs, end: makeRoom},
	// The disk is full, but the logs still have the room that they have allocated.
	{name: "no-space", roles: []role{onLeader, onSubject, onVoters}, harm: saveless, sign: "no space",
		begin: set(func(_ *world, m *machine) { m.disk.IsFull.Store(true) }), end: makeRoom},
	{name: "saturated", sign: "overload|behind|caught up", begin: saturate, end: relieve},
	{name: "hung", roles: []role{onLeader, onSubject, onBystander, onNewcomer}, harm: stalled,
		begin: set(func(_ *world, m *machine) { m.applies.shut() }),
		end:   set(func(_ *world, m *machine) { m.applies.open() })},
	// The health report names a hung Saver only after three minutes.
	{name: "hung-saver", roles: []role{onSubject, onVoters}, harm: saveless, stretch: 2,
		begin: set(hangSaver), end: set(func(_ *world, m *machine) { m.saves.open() })},
	// Each machine sends 2 Mbit/s, so the snapshot of the first group takes half a minute.
	{name: "thin", stretch: 4, sign: "snapshot|slow|behind", prepare: useTCP, begin: limitUplinks(2e6 / 8), end: limitUplinks(0)},
	{name: "deaf", roles: []role{onSubject, onBystander, onNewcomer}, harm: absent, sign: "no-leader",
		begin: set(func(w *world, m *machine) { w.net.Cut(w.leader.addr, m.addr) }), end: healLinks},
	{name: "mute", roles: []role{onSubject, onBystander, onNewcomer}, harm: absent, sign: "no-leader",
		begin: set(func(w *world, m *machine) { w.net.Cut(m.addr, w.leader.addr) }), end: healLinks},
	{name: "dead", roles: []role{onBystander}, harm: absent | off, begin: set((*world).kill), end: each((*world).boot)},
	{name: "dead", roles: []role{onLeader, onSubject, onNewcomer}, harm: absent | off, begin: set((*world).kill), end: each((*world).boot),
		fits: func(c cell) bool { return c.setup.timing == beginsDuring }},
	{name: "reused-address", fits: func(c cell) bool { return c.operation.subject == dead }, begin: reuseAddress},
	{name: "damaged", roles: []role{onSubject, onVoters}, begin: each(damageSnapshots)},
	{name: "witness", fits: func(c cell) bool { return c.setup.layer&(nodes|pilots) != 0 }, prepare: makeWitness},
	// An older founder keeps its groups at the older version, whereas an older newcomer is behind them.
	{name: "older", roles: []role{onSubject, onBystander}, prepare: downgrade, end: each(upgrade)},
	{name: "older", roles: []role{onNewcomer}, harm: outdated, begin: downgrade, end: each(upgrade)},
	// The machine is killed in the middle of the operation, and starts again with its data.
	{name: "restarted", roles: []role{onLeader, onNewcomer, onVoters}, begin: each(killAndBoot),
		fits: func(c cell) bool { return c.setup.timing == beginsDuring }},

	// The remaining rows combine two conditions.
	{name: "full-beside-witness", roles: []role{onLeader, onVoters}, harm: full, prepare: makeWitness, begin: fillLogs, end: makeRoom,
		fits: func(c cell) bool { return c.setup.layer == pilots && c.operation.joins == 2 }},
	{name: "saturated-reused-address", sign: "overload|behind|caught up", prepare: reuseAddress, begin: saturate, end: relieve,
		fits: func(c cell) bool { return c.operation.subject == dead }},
	// The group has gone on without the full machine before the subject has died, so that machine lacks a command.
	{name: "full-before-death", roles: []role{onBystander}, harm: full, begin: fillLogsBeforeDeath, end: each(moveToLargerDisk),
		fits: func(c cell) bool { return c.operation.subject == dead }},
}

var (
	healLinks = set(func(w *world, _ *machine) { w.net.Heal() })
	downgrade = set(func(_ *world, m *machine) { m.version = currentVersion - 1 })
	makeRoom  = set(func(_ *world, m *machine) {
		m.disk.FillsAtSnapshot.Store(false)
		m.disk.IsFull.Store(false)
	})
)

func upgrade(w *world, m *machine) error {
	m.version = currentVersion
	_ = w.stop(m) // an outdated member has failed already
	return w.boot(m)
}

func killAndBoot(w *world, m *machine) error {
	w.kill(m)
	time.Sleep(2 * time.Second)
	return w.boot(m)
}

// moveToLargerDisk follows the runbook: it stops the machine, copies its directory, and starts it on the copy.
func moveToLargerDisk(w *world, m *machine) error {
	_ = w.stop(m) // a full disk can make the stop fail
	old := m.dir + ".full"
	if err := os.Rename(m.dir, old); err != nil {
		return err
	}
	if err := os.CopyFS(m.dir, os.DirFS(old)); err != nil {
		return err
	}
	m.disk.IsFull.Store(false)
	return w.boot(m)
}

func reuseAddress(w *world, _ []*machine) error {
	w.newcomer.addr = w.subject.addr
	return nil
}

func makeWitness(w *world, _ []*machine) error {
	w.bystander.isWitness = true
	return nil
}

// saturate makes the commands of the first group slow, and starts clients that leave its state machines no idle time.
func saturate(w *world, _ []*machine) error {
	ctx, cancel := context.WithCancel(context.Background())
	w.endSaturation = cancel
	w.isSaturated.Store(true)
	for range 4 {
		go w.keepWriting(ctx, firstGroup, 0, 5*time.Second)
	}
	return nil
}

func relieve(w *world, _ []*machine) error {
	w.endSaturation()
	w.isSaturated.Store(false)
	return nil
}

func useTCP(w *world, _ []*machine) error {
	w.net.WAN = netproxy.New()
	w.firstGroupBallast = 7 << 20
	return nil
}

// limitUplinks limits what each machine can send. The value 0 removes the limit.
func limitUplinks(bytesPerSecond int) step {
	return func(w *world, _ []*machine) error {
		for _, addr := range w.net.Addresses {
			w.net.WAN.SetUplink(addr, bytesPerSecond)
		}
		return nil
	}
}

func hangSaver(w *world, m *machine) {
	m.saves.shut()
	for _, g := range w.groups {
		// A member saves a snapshot only if it has applied a command since the last one.
		_ = w.write(w.via(), g, 0, 5*time.Second)
		time.Sleep(time.Second)
		if n := w.member(m, g); n != nil {
			go func() { _, _ = n.Snapshot(context.Background()) }()
		}
	}
}

// fillLogs takes all free space, and writes until the logs have used the room that they have allocated. The disk of a
// machine that does not run yet fills up when its first snapshot arrives.
func fillLogs(w *world, affected []*machine) error {
	var running []*machine
	for _, m := range affected {
		if m.process.Load() == nil {
			m.disk.FillsAtSnapshot.Store(true)
			continue
		}
		m.disk.IsFull.Store(true)
		running = append(running, m)
	}
	if len(running) == 0 {
		return nil
	}
	// A group that refuses large commands may still have room for small ones.
	for _, size := range []int{128 << 10, 4 << 10, 100} {
		if !writeUntilFull(w, running, size) {
			break
		}
	}
	if !slices.ContainsFunc(running, w.reportsFullDisk) {
		return errors.New("no log has filled up")
	}
	return nil
}

// fillLogsBeforeDeath runs the dead subject once more while the logs fill up.
func fillLogsBeforeDeath(w *world, affected []*machine) error {
	w.subject.isRetired.Store(false)
	defer w.retire(w.subject)
	if err := w.boot(w.subject); err != nil {
		return err
	}
	time.Sleep(3 * time.Second) // the subject catches up
	return fillLogs(w, affected)
}

// writeUntilFull writes commands of one size, and reports whether a group has refused one for lack of room. If the groups go
// on without the full machines, it ends after a few commands that those machines can't store.
func writeUntilFull(w *world, running []*machine, size int) (refused bool) {
	hasRoom := func(m *machine) bool { return !w.reportsFullDisk(m) }
	for i, unstored := 0, 0; i < 100 && unstored < 6; i++ {
		err := w.write(w.via(), w.groups[i%len(w.groups)], size, 2*time.Second)
		time.Sleep(4 * table.LinkDelay)
		if errors.Is(err, raft.ErrDiskFull) {
			return true
		}
		if size > 4<<10 && !slices.ContainsFunc(running, hasRoom) {
			unstored++
		}
	}
	return false
}

func (w *world) reportsFullDisk(m *machine) bool {
	return slices.ContainsFunc(w.groups, func(g string) bool {
		n := w.member(m, g)
		return n != nil && n.Status().DiskFull
	})
}

// damageSnapshots changes two bytes in the state of every snapshot on a machine.
func damageSnapshots(_ *world, m *machine) error {
	damaged := 0
	err := filepath.WalkDir(m.dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || !table.IsIn(path, "snapshot") {
			return err
		}
		info, err := d.Info()
		if err != nil || info.Size() < ballast {
			return err
		}
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		damaged++
		_, err = f.WriteAt([]byte{0xff, 0}, info.Size()/2)
		return errors.Join(err, f.Close())
	})
	if err == nil && damaged == 0 {
		return errors.New("there is no snapshot to damage")
	}
	return err
}
