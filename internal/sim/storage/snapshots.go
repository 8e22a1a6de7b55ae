package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/register"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// Snapshots holds a simulated member's snapshots and state machine. It uses the production code to store and schedule
// snapshots, but replaces the background goroutines with simulated events.
type Snapshots struct {
	env  *Env
	disk *Disk
	draw *swarm.Stream

	Files   *snapshot.Files // nil while the member is down
	Machine *register.Machine
	// database is set if the member's state machine persists its own state. Unlike other state machines, it is kept
	// across restarts.
	database *register.Database
	// lostDatabase is the persistent state machine that [Snapshots.Damage] took away, kept so that [Snapshots.Repair]
	// can put it back.
	lostDatabase *register.Database
	// Applier applies committed entries to Machine.
	Applier *apply.Applier
	Trap    *Trap
	// Restored is the log index of the last snapshot that was loaded into the running member's state machine.
	Restored raft.Index
	// Held blocks the I/O of taking and installing snapshots until a test calls [Snapshots.Release].
	Held bool

	schedule *member.SaveSchedule
	// every is the mean number of entries between two snapshots, or 0 for no automatic snapshots.
	every int
	// wakeSaverAt is when to check next whether a snapshot is due, as a time on [Snapshots.scheduleClock].
	wakeSaverAt time.Duration
	// save is the snapshot being taken, or nil.
	save *save
	// skipTo is the last entry of a snapshot that the core has requested so that its log can skip ahead. It is zero once
	// that snapshot is begun.
	skipTo raft.LogID
	// saved is the newest snapshot that was reported to the core.
	saved raft.SnapshotMeta
	// unreported holds the saved snapshots of which the Raft core has not been notified yet, oldest first.
	unreported []raft.SnapshotMeta

	install *install
	// lastInstall tracks the progress of the current or most recent snapshot install.
	lastInstall *member.Install
	// goneInARow counts the installs whose source lacked the snapshot, since the member's start or its last success.
	goneInARow int

	// steps holds the pending snapshot I/O operations.
	steps  []*step
	parked []func()
	// reply is the last reply that Serve produced.
	reply []byte

	// flips lists the bits that were flipped in snapshot files.
	flips []flip
	// refused is set if injected damage has kept the member from starting. [Snapshots.Repair] then undoes the damage.
	refused bool
	// newest is the index of the newest durable snapshot.
	newest raft.Index
	// damagedUpTo is the commit index at the time of the last injected damage. Snapshots with a higher index are
	// intact.
	damagedUpTo raft.Index

	// existingData is the value for [apply.Applier].ExistingData.
	existingData raft.Index
	first        *member.FirstSnapshot

	// leftByTrial is nonzero if an interrupted test restore has left a backup's data in the state machine. It is the
	// state machine's last index at that time.
	leftByTrial raft.Index
}

// Idle reports whether no snapshot is being taken or installed, and no automatic snapshot is overdue.
func (s *Snapshots) Idle() bool {
	return s.save == nil && s.install == nil && len(s.steps) == 0 && !s.overdue()
}

// step is one pending I/O operation of taking or installing a snapshot.
type step struct{ do func() error }

// flip records a bit that the simulator has inverted in a snapshot file.
type flip struct {
	name string
	at   int64
	bit  uint
	// left is the value of the corrupted byte.
	left byte
}

const snapshotDir = "snap"

func newSnapshots(env *Env) *Snapshots {
	s := &Snapshots{env: env, draw: swarm.NewStream(env.Seed, 6000+uint64(env.Index))}
	s.newDatabase()
	return s
}

// newDatabase resets s.database to an empty persistent state machine, or to nil if this member is not configured to use
// one.
func (s *Snapshots) newDatabase() {
	s.database, s.lostDatabase = nil, nil
	if s.env.Swarm.Databases>>s.env.Index&1 == 1 && !s.env.Witness {
		s.database = register.NewDatabase(s.env.Swarm.Keys)
	}
}

// At returns the index of the last entry that the state machine reflects. A state machine that persists its own state
// may be ahead of the applier.
func (s *Snapshots) At() raft.Index { return max(s.Applier.Applied(), s.Machine.Last) }

func (s *Snapshots) openIn(files vfs.FS) (*snapshot.Files, error) {
	return snapshot.Open(files, snapshotDir, snapshot.Options{
		Cluster: "sim", Group: s.env.group(), Peer: s.env.ID, Keep: s.env.Swarm.KeepSnapshots,
	})
}

func (s *Snapshots) store() snapshot.Store {
	if s.env.Witness {
		return member.WitnessStore(s.Files)
	}
	return s.Files
}

// run performs a snapshot I/O operation after a random delay, and passes its error to the second callback. A crash
// during the delay may leave the operation partly done.
func (s *Snapshots) run(do func() error, then func(error)) {
	env, w := s.env, s.env.Swarm
	took, which, n := s.draw.Wait(env.Swarm.SnapshotTime), s.draw.Unit(), s.draw.Pick(5)
	fails := env.Fire(swarm.SnapshotError, s.draw.Chance(w.Rate[swarm.SnapshotError]))
	job := &step{do}
	s.steps = append(s.steps, job)
	s.Trap = env.triggerTrap(s.Trap, took)
	run := func() {
		s.steps = slices.DeleteFunc(s.steps, func(x *step) bool { return x == job })
		if fails && env.Firing() {
			ops := [...]vfs.Op{vfs.OpWrite, vfs.OpSync, vfs.OpCreate, vfs.OpRename, vfs.OpSyncDir,
				vfs.OpRemove}
			s.disk.FS.Fail(ops[swarm.Scale(which, len(ops))], 1+n, errInjected)
		}
		err := job.do()
		if fails {
			s.disk.FS.ClearFaults()
		}
		if !env.Powerless(err) {
			then(err)
		}
	}
	if s.Held {
		s.parked = append(s.parked, run)
		return
	}
	env.After(took, run)
}

// Release clears s.Held, and runs the snapshot operations that it has blocked.
func (s *Snapshots) Release() {
	s.Held = false
	for _, run := range s.parked {
		s.env.After(0, run)
	}
	s.parked = nil
}

// crash discards the in-memory snapshot state. It may first run part of a pending operation, to simulate a crash during
// snapshot I/O.
func (s *Snapshots) crash() {
	how, which, n := s.draw.Unit(), s.draw.Unit(), s.draw.Pick(14)
	if s.Files != nil && len(s.steps) > 0 && how < 0.8 {
		if how < 0.6 {
			s.disk.FS.StopAfter(n)
		}
		_ = s.steps[swarm.Scale(which, len(s.steps))].do()
	}
	if s.save != nil || s.install != nil {
		s.env.Report.Snapshots.Interrupted++
	}
	if s.database != nil && s.draw.Chance(0.5) {
		s.database.LosePower()
	}
	s.Files, s.Trap, s.schedule, s.save, s.saved = nil, nil, nil, nil, raft.SnapshotMeta{}
	s.install, s.lastInstall, s.unreported, s.skipTo = nil, nil, nil, raft.LogID{}
	s.goneInARow = 0
	s.steps, s.parked, s.reply = nil, nil, nil
}

// Open opens the store and restores the state machine as node.Start does.
func (s *Snapshots) Open(log *logmanager.Stored) (member.Recovered, error) {
	env := s.env
	files, err := s.openIn(s.disk.FS)
	env.check(err == nil, "I28 recovery is a prefix", "m%d: open the snapshots: %v", env.Index, err)
	s.Files = files
	s.newApplier()
	s.Applier.ExistingData, s.first = s.existingData, &member.FirstSnapshot{}
	state, err := member.Recover(s.Applier, files, log, func(meta raft.SnapshotMeta, err error) {
		env.check(errors.Is(err, raft.ErrCorrupt) && s.Damaged(), "I29 corruption is loud",
			"m%d: snapshot %v: %v", env.Index, meta.Last, err)
		env.Report.Snapshots.Older++
	})
	if err != nil {
		return state, err
	}
	newest := state.Snapshot
	if newest.Last.Index > 0 {
		env.Report.Snapshots.Starts++
		env.History.Loaded(env.Member, newest, s.At(), &s.Machine.State)
	}
	if newest.Mark && s.Machine.Last > newest.State {
		env.Report.Snapshots.Continued++
	}
	env.History.SnapshotRecovered(env.Member, newest, state.Damaged, s.Damaged())
	s.every = env.Swarm.SnapshotEvery
	s.schedule = member.NewSaveSchedule(s.policy(), s.database != nil || env.Witness,
		checkers.Mix(env.Seed^env.Life<<8^uint64(env.Index)), s.scheduleClock(), newest)
	s.wakeSaverAt = 0
	return state, nil
}

// collect schedules the deletion of obsolete snapshots and log segments, as two separate I/O operations.
func (s *Snapshots) collect() {
	s.run(func() error { return s.Files.Collect(s.storeClock()) }, func(err error) {
		s.expect("collect", err)
		s.audit()
	})
	s.reclaim()
}

// reclaim removes the segments that a compaction has left without entries.
func (s *Snapshots) reclaim() {
	s.run(func() error { return s.disk.store.Prepare() }, func(err error) {
		s.expect("prepare", err)
		s.audit()
	})
}

// storeClock returns the time on the snapshot store's clock. That clock is accelerated, so that unused snapshots expire
// within a short simulation.
func (s *Snapshots) storeClock() time.Duration {
	return time.Duration(float64(s.env.Clock()) * s.env.Swarm.SnapshotClockRate)
}

// scheduleSpeed returns the factor by which snapshot timers are accelerated, so that backoffs of up to a minute end
// within a short simulation. A one-second timer fires after a quarter of an election timeout.
func (s *Snapshots) scheduleSpeed() time.Duration {
	return max(4*time.Second/s.env.Swarm.Election, 1)
}

// scheduleClock returns the time on the accelerated clock that drives the timers for taking and installing snapshots.
func (s *Snapshots) scheduleClock() time.Duration { return s.env.Clock() * s.scheduleSpeed() }

// at schedules f for time t on [Snapshots.scheduleClock], which runs faster than the member's clock.
func (s *Snapshots) at(t time.Duration, f func()) {
	s.env.At((t+s.scheduleSpeed()-1)/s.scheduleSpeed(), f)
}

// expect fails the run if err is an error that the simulator did not inject.
func (s *Snapshots) expect(what string, err error) {
	s.env.check(err == nil || Injected(err), "disk", "m%d: %s: %v", s.env.Index, what, err)
}

// audit occasionally checks that a power loss at this moment would leave a valid snapshot that covers all compacted
// entries.
func (s *Snapshots) audit() {
	env := s.env
	look, keep := s.draw.Chance(env.Swarm.AuditRate), s.disk.keepOf(s.draw)
	if !look || s.Damaged() {
		return
	}
	image := s.disk.FS.Clone()
	image.Crash(keep)
	const name = "I27 snapshots never go back"
	store, err := s.disk.openIn(image)
	env.check(err == nil, name, "m%d: the log after a crash: %v", env.Index, err)
	stored, err := store.Load(s.env.group())
	env.check(err == nil, name, "m%d: the log after a crash: %v", env.Index, err)
	snapshots, err := s.openIn(image)
	env.check(err == nil, name, "m%d: the snapshots after a crash: %v", env.Index, err)
	meta, ok := snapshots.Newest()
	if ok {
		err = snapshots.Verify(meta.Last)
	}
	env.check(!meta.Mark || env.Witness || s.database.Synced() >= meta.State, name,
		"m%d: after a crash the database lacks the state of the metadata-only snapshot %v", env.Index, meta.Last)
	env.check(err == nil && message.Reaches(&meta, stored.Base), name,
		"m%d: after a crash the log begins after %v, the newest snapshot is at %v: %v", env.Index,
		stored.Base, meta.Last, err)
	env.Report.Snapshots.Audits++
}

// Damage inverts a bit of a snapshot of a member that is down.
func (s *Snapshots) Damage() {
	env := s.env
	w := env.Swarm
	hit := s.draw.Chance(w.Rate[swarm.Damage])
	older, which, at, bit := s.draw.Chance(0.3), s.draw.Unit(), s.draw.Unit(), s.draw.Pick(8)
	if !hit || !w.On[swarm.Damage] || s.onTrial() || !env.MayDamage() {
		return
	}
	if s.database != nil && s.lostDatabase == nil && older {
		if env.Fire(swarm.Damage, true) {
			lost := s.database
			s.newDatabase()
			s.lostDatabase, s.damagedUpTo = lost, env.History.Commit()
			env.Note("database lost")
		}
		return
	}
	dir, names := "", []string(nil)
	list, err := s.disk.FS.List(snapshotDir)
	for _, name := range list {
		published := strings.HasPrefix(name, "snap-") || strings.HasPrefix(name, "mark-")
		if published && (dir == "" || !older) {
			dir = path.Join(snapshotDir, name)
		}
	}
	if err == nil && dir != "" {
		names, err = s.disk.FS.List(dir)
	}
	names = slices.DeleteFunc(names, func(name string) bool { // a metadata-only snapshot has no state to damage
		return name == "state" && strings.Contains(dir, "mark-")
	})
	if err != nil || len(names) == 0 || !env.Fire(swarm.Damage, true) {
		return
	}
	name, size := path.Join(dir, names[swarm.Scale(which, len(names))]), int64(0)
	file, err := s.disk.FS.OpenRead(name)
	if err == nil {
		size, err = file.Size()
		err = errors.Join(err, file.Close())
	}
	env.check(err == nil, "disk", "m%d: look at %s: %v", env.Index, name, err)
	s.Flip(name, int64(at*float64(size)), uint(bit))
}

// DamageMarker damages the manifest of the newest snapshot if a gap may follow it, and reports whether it has done so.
func (s *Snapshots) DamageMarker() bool {
	meta, _ := s.Files.Newest()
	if meta.Configuration.SkipTo.Index == 0 || s.onTrial() {
		return false
	}
	kind := "snap"
	if meta.Mark {
		kind = "mark"
	}
	s.Flip(fmt.Sprintf("%s/%s-%020d-%010d/manifest", snapshotDir, kind, meta.Last.Index, meta.Last.Term), 30, 3)
	return true
}

// Flip inverts a bit of a file.
func (s *Snapshots) Flip(name string, at int64, bit uint) {
	err := s.disk.FS.FlipBit(name, at, bit)
	s.env.check(err == nil, "disk", "m%d: flip a bit of %s: %v", s.env.Index, name, err)
	left, _ := s.byteAt(name, at)
	s.env.Note("flipped", uint64(at), uint64(bit))
	s.flips, s.damagedUpTo = append(s.flips, flip{name, at, bit, left}), s.env.History.Commit()
}

// EverDamaged reports whether the simulator has ever corrupted one of the member's snapshots, or erased its state
// machine's persistent state.
func (s *Snapshots) EverDamaged() bool { return len(s.flips) > 0 || s.lostDatabase != nil }

// Damaged reports whether injected damage to a snapshot or to the persistent state machine still matters. Storing a
// newer snapshot repairs both.
func (s *Snapshots) Damaged() bool { return s.EverDamaged() && s.newest <= s.damagedUpTo }

// LostToDamage reports whether the member has discarded the given snapshot after injected damage, and has not replaced it.
func (s *Snapshots) LostToDamage(last raft.LogID) bool {
	newest, _ := s.Files.Newest()
	return s.Damaged() && newest.Last.Index < last.Index
}

// notePublished notes that a snapshot is durable, whether it was taken here or installed.
func (s *Snapshots) notePublished(meta raft.SnapshotMeta) {
	s.newest = max(s.newest, meta.Last.Index)
	s.env.History.Published(s.env.Member, meta)
}

// Repair undoes the injected damage that keeps the member from starting. It simulates an operator restoring the files.
func (s *Snapshots) Repair() {
	if !s.refused {
		return
	}
	s.refused = false
	if s.lostDatabase != nil && s.database.Last == 0 {
		s.database, s.lostDatabase = s.lostDatabase, nil
	}
	for _, f := range slices.Backward(s.flips) { // undo in reverse order, because two flips may have hit the same byte
		if b, ok := s.byteAt(f.name, f.at); !ok || b != f.left {
			// The corrupted file has since been removed or replaced, so there is nothing to repair.
			continue
		}
		err := s.disk.FS.FlipBit(f.name, f.at, f.bit)
		s.env.check(err == nil || errors.Is(err, fs.ErrNotExist), "disk", "m%d: mend %s: %v",
			s.env.Index, f.name, err)
	}
	s.flips = nil
}

func (s *Snapshots) byteAt(name string, at int64) (byte, bool) {
	var b [1]byte
	file, err := s.disk.FS.OpenRead(name)
	if err != nil {
		return 0, false
	}
	n, _ := file.ReadAt(b[:], at)
	return b[0], n == 1 && file.Close() == nil
}

// ReadAll loads each of the member's snapshots, and checks its state against the committed log.
func (s *Snapshots) ReadAll() {
	for _, meta := range s.Files.All() {
		if meta.Mark {
			continue
		}
		m := register.NewMachine(s.env.Swarm.Keys)
		r, err := s.Files.Open(meta.Last)
		if err == nil {
			err = errors.Join(m.Restore(r), r.Close())
		}
		if errors.Is(err, raft.ErrCorrupt) && s.EverDamaged() {
			continue
		}
		s.env.check(err == nil, "I26 snapshot equivalence", "m%d: read %v: %v", s.env.Index, meta.Last,
			err)
		s.env.History.Loaded(s.env.Member, meta, meta.Last.Index, &m.State)
	}
}

// Refuse checks that injected damage explains why a member failed to start. Only two causes are allowed: a gap between
// snapshot and log, or a persistent state machine that is ahead of the log.
func (s *Snapshots) Refuse(stored *logmanager.Stored, newest raft.SnapshotMeta, err error) {
	env := s.env
	lacks := errors.Is(err, raft.ErrCorrupt) && stored.Base.Index > newest.Last.Index
	env.check(s.Damaged() && (lacks || errors.Is(err, raft.ErrLostLog)), "I28 recovery is a prefix",
		"m%d does not start: %v", env.Index, err)
	env.Note("refuses", uint64(stored.Base.Index), uint64(newest.Last.Index))
	env.Report.Snapshots.Refused++
	s.refused = true
	s.disk.FS.Kill()
	s.disk.store, s.Files = nil, nil
}
