package storage

import (
	"errors"
	"math/rand/v2"
	"path"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/core/speed"
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/record"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// Disk simulates a member's log storage, by running the production log store on an in-memory file system. It writes one
// batch at a time. If several groups share a machine, Disk holds only snapshots, and a [Volume] holds the log.
type Disk struct {
	env       *Env
	snapshots *Snapshots
	draw      *swarm.Stream
	reads     *swarm.Stream // decides which reads fail
	store     logStore      // nil while the member is down

	FS   *vfs.Mem
	Trap *Trap
	// Hang is added to the duration of the next write.
	Hang time.Duration
	// Slow is added to the duration of every write while faults are injected.
	Slow time.Duration
	// Held keeps writes from finishing until a script calls [Disk.Finish].
	Held bool
	// EntryTime is added to the duration of a write for each of its entries.
	EntryTime time.Duration
	// Work has the totals of the finished writes.
	Work speed.Work
	// TruncatedAt is the first index that the latest truncation has removed, or 0.
	TruncatedAt raft.Index

	queue []logmanager.Write
	// flight holds the writes in progress.
	flight []logmanager.Write
	// maybe holds the writes that were in progress at the last crash. Any prefix of them may be on disk, and that
	// prefix may end in the middle of a write.
	maybe []logmanager.Write
	// ticket identifies the write in progress. A completion with another ticket is stale.
	ticket uint64

	replaced uint64 // how often the disk was replaced

	// initial is the member's first log write, if several groups share one log store. It is kept here until the member
	// starts, and is nil once it has been written.
	initial *logmanager.Write
	// waiting counts the member's unfinished writes to the log that it shares with other groups on its machine.
	waiting int
}

// logStore is either the log of one group, or a log that groups share.
type logStore interface {
	logmanager.BoundedStore
	Prepare() error
}

func newDisk(env *Env) *Disk {
	d := &Disk{env: env, draw: swarm.NewStream(env.Seed, 2000+uint64(env.Index)),
		reads: swarm.NewStream(env.Seed, 2200+uint64(env.Index))}
	d.FS = d.newFS()
	return d
}

func (d *Disk) newFS() *vfs.Mem {
	stream := 2500 + uint64(d.env.Index) + d.replaced<<16
	return vfs.NewMem(rand.New(&swarm.NewStream(d.env.Seed, stream).Pcg))
}

// Replace gives a member that is down an empty disk.
func (d *Disk) Replace(first raft.Configuration) {
	d.empty()
	d.Begin(first)
}

func (d *Disk) empty() {
	d.replaced++
	d.FS, d.store = d.newFS(), nil
	d.queue, d.flight, d.maybe = nil, nil, nil
	d.snapshots.flips, d.snapshots.refused = nil, false
	d.snapshots.newDatabase()
}

// PutBack replaces the directory of a member that is down by an older copy.
func (d *Disk) PutBack(older *vfs.Mem) {
	d.FS, d.store = older, nil
	d.queue, d.flight, d.maybe = nil, nil, nil
	d.snapshots.flips, d.snapshots.refused = nil, false
}

func (d *Disk) openStore() (*logmanager.Segments, error) { return d.openIn(d.FS) }

func (d *Disk) openIn(files vfs.FS) (*logmanager.Segments, error) {
	return logmanager.OpenSegments(files, "log", d.env.segmentOptions())
}

func (env *Env) segmentOptions() logmanager.SegmentOptions {
	return logmanager.SegmentOptions{
		Cluster: "sim", Peer: env.ID,
		FirstSegmentBytes: int64(env.Swarm.SegmentBytes),
		MaxSegmentBytes:   int64(env.Swarm.SegmentBytes) * 2,
	}
}

// Begin initializes an empty disk, as a real member does at its first start. The argument is the bootstrap
// configuration, which is empty for a member that will join an existing group.
func (d *Disk) Begin(first raft.Configuration) {
	w, _ := logmanager.InitialWrite(d.env.group(), &logmanager.Stored{}, first, d.incarnation())
	d.beginWith(w)
}

// incarnation returns the ID of a new data directory on this disk.
func (d *Disk) incarnation() uint64 {
	if d.env.Swarm.Limits.Foreign || d.env.Swarm.Portable {
		return message.ForeignIncarnation
	}
	return checkers.Mix(d.env.Seed^uint64(d.env.Index)<<32^d.replaced<<40) | 1
}

func (d *Disk) beginWith(w logmanager.Write) {
	d.env.History.Durable(d.env.Member, &w)
	if d.env.Volume != nil {
		d.initial = &w
		return
	}
	store, err := d.openStore()
	if err == nil {
		err = store.Write([]logmanager.Write{w})
	}
	d.env.check(err == nil, "I28 recovery is a prefix", "first write: %v", err)
	d.FS.Kill()
}

// Open opens the log store and checks its content. If a power loss is injected meanwhile, ok is false, and the caller
// should retry after the returned delay.
func (d *Disk) Open() (stored logmanager.Stored, again time.Duration, ok bool) {
	env := d.env
	if env.Volume != nil {
		return env.Volume.load(d), 0, true
	}
	d.FS.SetSpace(-1)
	hit := env.Fire(swarm.CrashInBoot, d.draw.Chance(env.Swarm.Rate[swarm.CrashInBoot]))
	n, wait := d.draw.Pick(12), d.draw.Unit()
	if hit {
		d.FS.StopAfter(n)
		if store, err := d.openStore(); err == nil {
			_, _ = store.Load(d.env.group())
		}
		_, _ = d.snapshots.openIn(d.FS)
		d.FS.Crash(d.keep())
		return stored, time.Duration(wait * float64(env.Swarm.RestartTime)), false
	}
	store, err := d.openStore()
	env.check(err == nil, "I28 recovery is a prefix", "m%d: open: %v", env.Index, err)
	stored, err = store.Load(d.env.group())
	env.check(err == nil, "I28 recovery is a prefix", "m%d: load: %v", env.Index, err)
	d.store = store
	recovered := d.readBack(store, &stored)
	env.History.Recovered(env.Member, recovered, d.maybe)
	d.maybe = nil
	return stored, 0, true
}

// Contents returns what the store of a running member holds.
func (d *Disk) Contents() checkers.Shadow {
	stored, err := d.store.Load(d.env.group())
	d.env.check(err == nil, "I30 replicas agree", "m%d: load: %v", d.env.Index, err)
	return d.readBack(d.store, &stored)
}

// readBack reads the whole log.
func (d *Disk) readBack(store logStore, stored *logmanager.Stored) checkers.Shadow {
	s := d.env.History.Shadow(d.env.Member, stored.HardState, stored.Base)
	for s.Last() < stored.Last.Index {
		entries, err := store.Read(d.env.group(), s.Last()+1, stored.Last.Index, 1<<20, nil)
		d.env.check(err == nil && len(entries) > 0, "I28 recovery is a prefix",
			"m%d: read from %d to %v: %v", d.env.Index, s.Last()+1, stored.Last, err)
		for i := range entries {
			d.env.check(entries[i].Index == s.Last()+1, "I28 recovery is a prefix",
				"m%d: entry %d follows %d", d.env.Index, entries[i].Index, s.Last())
			s.Append(&entries[i])
		}
	}
	return s
}

// keep randomly chooses how much unsynced data survives a power loss.
func (d *Disk) keep() vfs.Keep { return d.keepOf(d.draw) }

func (d *Disk) keepOf(draw *swarm.Stream) vfs.Keep {
	return [...]vfs.Keep{vfs.KeepNone, vfs.KeepSome, vfs.KeepSome, vfs.KeepAll}[draw.Pick(4)]
}

// Write queues w for the log store, and starts writing unless an earlier batch is still in progress.
func (d *Disk) Write(w logmanager.Write) {
	w.Entries = append([]raft.Entry(nil), w.Entries...)
	d.queue = append(d.queue, w)
	if w.Truncate > 0 {
		d.TruncatedAt = w.Truncate
	}
	d.env.Note("write", w.Seq, uint64(w.Truncate), uint64(len(w.Entries)),
		record.Bit(w.HardState != nil), uint64(w.Reset.Index), uint64(w.Compact))
	d.start()
}

// start begins writing the queued batch, unless a batch is in progress.
func (d *Disk) start() {
	if len(d.flight) > 0 || len(d.queue) == 0 {
		return
	}
	env, w := d.env, d.env.Swarm
	d.flight, d.queue = d.queue, nil
	slow := env.Fire(swarm.SlowWrite, d.draw.Chance(w.Rate[swarm.SlowWrite]))
	stall := env.Fire(swarm.Stall, d.draw.Chance(w.Rate[swarm.Stall]))
	fails := env.Fire(swarm.WriteError, d.draw.Chance(w.Rate[swarm.WriteError]))
	took, more, turns := d.draw.Wait(env.Swarm.WriteTime), d.draw.Unit(), d.draw.Unit()
	which, prepare := d.draw.Unit(), d.draw.Chance(w.Prepare)
	if slow {
		took += time.Duration(more * float64(w.Span[swarm.SlowWrite]))
	}
	if stall {
		took += time.Duration((1 + 19*turns) * float64(w.Election))
	}
	if env.Firing() {
		took += d.Slow
	}
	took += d.Hang
	for i := range d.flight {
		took += time.Duration(len(d.flight[i].Entries)) * d.EntryTime
	}
	d.Hang = 0
	d.ticket++
	ticket := d.ticket
	d.Trap = env.triggerTrap(d.Trap, took)
	if !d.Held {
		env.After(took, func() {
			d.Work.Busy += took
			d.Work.Count++
			d.finish(ticket, fails, which, prepare)
		})
	}
}

// finish passes the current batch to the log store, once its simulated delay is over.
func (d *Disk) finish(ticket uint64, fails bool, which float64, prepare bool) {
	if ticket != d.ticket || len(d.flight) == 0 {
		return
	}
	env := d.env
	if fails && env.Firing() {
		d.breakNext(which)
	}
	if err := d.store.Write(d.flight); err != nil {
		if env.Powerless(err) {
			return
		}
		// The disk is full. Retry until there is space, as the production log writer does.
		if errors.Is(err, logmanager.ErrAgain) {
			env.Note("full", d.flight[0].Seq)
			logmanager.CompactAhead(d.store, d.queue)
			env.Levels.Room = 0
			env.Arrived()
			env.After(env.Swarm.Election/4, func() { d.finish(ticket, false, which, prepare) })
			return
		}
		env.check(Injected(err), "disk", "m%d: write: %v", env.Index, err)
		env.Fails(err)
		return
	}
	last, cut := d.flight[len(d.flight)-1].Seq, false
	for i := range d.flight {
		env.History.Durable(env.Member, &d.flight[i])
		cut = cut || d.flight[i].Compact > 0 || d.flight[i].Reset.Index > 0
	}
	d.flight = nil
	env.Note("written", last, uint64(env.Durable.Last()))
	if prepare {
		d.prepare()
	}
	if cut {
		d.snapshots.audit()
		d.snapshots.reclaim()
	}
	env.News.Written = last
	if room := d.store.Room(); room != env.Levels.Room {
		env.Levels.Room = room
		env.Arrived()
	} else {
		env.Written()
	}
	d.start()
}

// breakNext injects a disk fault. It either makes one file operation of the next write fail, or fills the disk for a
// while.
func (d *Disk) breakNext(which float64) {
	ops := [...]vfs.Op{vfs.OpWrite, vfs.OpSyncData, vfs.OpSync, vfs.OpCreate}
	if n := swarm.Scale(which, len(ops)+1); n < len(ops) {
		d.FS.Fail(ops[n], 1, errInjected)
		return
	}
	d.FS.SetSpace(100)
	_ = d.store.Prepare() // make the store notice the full disk
	long := which*float64(len(ops)+1) - float64(len(ops))
	d.env.After(time.Duration(10*long*float64(d.env.Swarm.Election)), d.makeSpace)
}

// makeSpace ends a simulated full disk, and notifies the member of the free space.
func (d *Disk) makeSpace() {
	d.FS.SetSpace(-1)
	d.prepare()
	d.env.Levels.Room = d.store.Room()
	d.env.Arrived()
}

// prepare makes the log store preallocate its next segment file. It ignores injected errors, because preallocation is
// optional.
func (d *Disk) prepare() {
	if err := d.store.Prepare(); err != nil {
		d.env.check(Injected(err), "disk", "m%d: prepare: %v", d.env.Index, err)
	}
}

// Finish completes the write in progress, and reports whether there was one.
func (d *Disk) Finish() bool {
	writing := !d.Idle()
	d.finish(d.ticket, false, 0, false)
	return writing
}

// Idle reports whether no write is in progress.
func (d *Disk) Idle() bool { return len(d.flight)+d.waiting == 0 }

// Hurry makes a stalled write finish soon, and keeps later writes from hanging. The simulator calls it when the faults
// end.
func (d *Disk) Hurry() {
	d.Held, d.Hang = false, 0
	d.env.After(0, d.makeSpace)
	ticket := d.ticket
	d.env.After(d.env.Swarm.WriteTime, func() { d.finish(ticket, false, 0, false) })
}

// Stopped randomly chooses whether a member that stopped with an error also loses power, and when it restarts.
func (d *Disk) Stopped() (power bool, restart time.Duration) {
	d.maybe, d.flight = d.flight, nil
	power = d.draw.Chance(0.5)
	return power, time.Duration(d.draw.Unit() * float64(d.env.Swarm.RestartTime))
}

// Halt discards the queued writes when the member stops. It keeps the write in progress, so that [Disk.Crash] can
// decide how much of it reached the disk.
func (d *Disk) Halt() {
	d.queue, d.Trap = nil, nil
	d.ticket++
}

// Crash randomly decides how much of the write in progress was carried out, and how much unsynced data survives.
func (d *Disk) Crash(power bool) {
	how, n := d.draw.Unit(), d.draw.Pick(8)
	keep := d.keep()
	if len(d.flight) > 0 {
		if how < 0.6 {
			d.FS.StopAfter(n)
		}
		if how < 0.8 {
			// The process dies during the write, or before it learns that the write is done.
			_ = d.store.Write(d.flight)
		}
		d.maybe, d.flight = d.flight, nil
	}
	d.snapshots.crash()
	if power {
		d.FS.Crash(keep)
	} else {
		d.FS.Kill()
	}
	d.store = nil
}

// Fetch reads old entries from the store, on behalf of a peer or for applying.
func (d *Disk) Fetch(f core.Fetch) {
	env := d.env
	fails := env.Fire(swarm.WriteError, d.reads.Chance(env.Swarm.Rate[swarm.WriteError]))
	env.After(d.draw.Wait(env.Swarm.FetchTime), func() {
		if fails {
			d.FS.Fail(vfs.OpRead, 1, errInjected)
			defer d.FS.ClearFaults()
		}
		entries, err := d.store.Read(d.env.group(), f.Lo, f.Hi, f.MaxBytes, nil)
		if Injected(err) {
			env.FetchFailed(member.Fetched{Fetch: f, Err: err})
			return
		}
		if err != nil {
			entries = nil // the entries were compacted in the meantime
		}
		env.History.Fetched(env.Member, entries)
		env.Report.Fetches++
		env.Note("fetched", uint64(f.Lo), uint64(len(entries)))
		env.News.Fetched = append(env.News.Fetched, member.Fetched{Fetch: f, Entries: entries})
		env.Arrived()
	})
}

// Bytes returns the size of all files of the log.
func (d *Disk) Bytes() int { return d.env.logBytes(d.FS) }

func (env *Env) logBytes(files vfs.FS) (sum int) {
	names, err := files.List("log")
	env.check(err == nil, "disk", "m%d: list the log: %v", env.Index, err)
	for _, name := range names {
		file, err := files.OpenRead(path.Join("log", name))
		env.check(err == nil, "disk", "m%d: open %s: %v", env.Index, name, err)
		size, err := file.Size()
		env.check(err == nil && file.Close() == nil, "disk", "m%d: look at %s: %v", env.Index, name, err)
		sum += int(size)
	}
	return sum
}
