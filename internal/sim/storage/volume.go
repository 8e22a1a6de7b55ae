package storage

import (
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/engine/shard"
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// Host is the process that a [Volume] belongs to.
type Host struct {
	// After runs f after d, unless the process ends first.
	After func(d time.Duration, f func())
	// Crash ends the process, and restarts it later.
	Crash func(power bool)
	// Shed asks groups to compact their logs.
	Shed func([]raft.GroupID)
	// Refused stops a member whose write is inconsistent with its log.
	Refused func(raft.GroupID, error)
	Count   func(what string)
}

// Volume is the log that all members on a host share. It uses the production log store on an in-memory file system, and
// replaces the writer goroutine with simulated events.
type Volume struct {
	host  Host
	draw  *swarm.Stream
	disks []*Disk // one for each member, running or not
	fs    *vfs.Mem
	store *logmanager.Shared // nil while the host is down

	queue, flight shard.Batch[*Disk]
	// queuedAt and flightAt are the request times, on the host's clock, of the oldest queued and the oldest in-flight
	// write.
	queuedAt, flightAt time.Duration
	// ticket numbers the write completion timers, so that outdated ones are ignored.
	ticket     uint64
	reclaiming bool
	short      bool // free space is limited
	// interrupted is true while a write waits for free disk space.
	interrupted bool
	room        int64

	// Held keeps writes from finishing until [Volume.Release] or a restart.
	Held bool
	// Reclaims is a hook that runs before each file modification while old log segments are garbage-collected. It
	// returns true to inject a power loss at that point.
	Reclaims func() bool
}

// NewVolume returns an empty volume.
func NewVolume(h Host, draw *swarm.Stream) *Volume {
	v := &Volume{host: h, draw: draw}
	v.Reclaims = v.disturb
	v.Replace()
	return v
}

// Replace empties the shared log of a host that is down. The caller must also call [Disk.Replace] for each of the
// host's members.
func (v *Volume) Replace() {
	v.fs = vfs.NewMem(rand.New(&v.draw.Pcg))
	if v.draw.Chance(0.5) {
		// Simulate direct I/O. In that mode the log store also reuses old segment files.
		v.fs.UseDirectWrites(1024)
	}
}

// env returns the first member's Env, for the settings that all members of the host share.
func (v *Volume) env() *Env { return v.disks[0].env }

func (v *Volume) openIn(files vfs.FS) (*logmanager.Shared, error) {
	o := v.env().segmentOptions()
	o.Salt = v.draw.Pcg.Uint64() | 1
	return logmanager.OpenShared(files, "log", o)
}

// Open opens the log store, and checks every group's log, even if the group won't be started. Sometimes it first
// simulates a power loss during opening.
func (v *Volume) Open() {
	env := v.env()
	v.fs.SetSpace(-1)
	v.Held, v.short, v.interrupted, v.room = false, false, false, member.UnlimitedRoom
	if v.fire(swarm.CrashInBoot) {
		v.fs.StopAfter(v.draw.Pick(12))
		_, _ = v.openIn(v.fs)
		v.fs.Crash(v.keep())
	}
	store, err := v.openIn(&vfs.Watch{Mem: v.fs, Before: func(vfs.Op, string) {
		if v.reclaiming && v.Reclaims() {
			v.reclaiming = false
			v.fs.StopAfter(0)
		}
	}})
	env.check(err == nil, "I28 recovery is a prefix", "m%d: open: %v", env.Index, err)
	v.store = store
	for _, d := range v.disks {
		if stored, got, ok := d.findIn(store); ok {
			d.env.Note("stored", uint64(stored.Base.Index), uint64(stored.Last.Index))
			d.env.History.Recovered(d.env.Member, got, d.maybe)
		}
		d.maybe = nil
	}
}

func (v *Volume) fire(class swarm.Class) bool {
	return v.env().Fire(class, v.draw.Chance(v.env().Swarm.Rate[class]))
}

func (v *Volume) keep() vfs.Keep { return v.disks[0].keepOf(v.draw) }

// load returns the log of a member that starts, and creates it if there is none.
func (v *Volume) load(d *Disk) logmanager.Stored {
	if d.initial != nil {
		err := v.store.Write([]logmanager.Write{*d.initial})
		d.env.check(err == nil, "disk", "m%d: first write: %v", d.env.Index, err)
		d.initial = nil
	}
	stored, got, _ := d.findIn(v.store)
	d.env.History.Recovered(d.env.Member, got, nil)
	d.store = v.store
	return stored
}

// Remove deletes the log of a member that is down and has no write in progress. The caller must then call
// [Disk.Replace].
func (v *Volume) Remove(d *Disk) {
	err := v.store.Remove(d.env.group(), nil)
	d.env.check(err == nil, "disk", "m%d: remove: %v", d.env.Index, err)
}

// Add queues a member's write. Call [Volume.Start] to write all queued writes as one batch.
func (v *Volume) Add(d *Disk, w logmanager.Write) {
	if len(v.queue.Writes) == 0 {
		v.queuedAt = d.env.Clock()
	}
	d.waiting++
	v.queue.Add(d, w)
}

// Lag returns the age of the oldest write that is not finished.
func (v *Volume) Lag() time.Duration {
	if len(v.flight.Writes) == 0 {
		return 0
	}
	return v.env().Clock() - v.flightAt
}

// Start begins writing the queued batch, unless a write is in progress.
func (v *Volume) Start() {
	if len(v.flight.Writes) > 0 || len(v.queue.Writes) == 0 {
		return
	}
	v.flight.Take(&v.queue)
	v.flightAt = v.queuedAt
	v.flight.Admit(v.store, func(d *Disk, err error) {
		d.waiting--
		v.host.Refused(d.env.group(), err)
	})
	w := v.env().Swarm
	took := v.draw.Wait(w.WriteTime)
	if v.fire(swarm.SlowWrite) {
		took += time.Duration(v.draw.Unit() * float64(w.Span[swarm.SlowWrite]))
	}
	if v.fire(swarm.Stall) {
		took += v.draw.Between(w.Election, 20*w.Election)
	}
	for _, d := range v.flight.Members {
		took, d.Hang = took+d.Hang, 0
		d.Trap = d.env.triggerTrap(d.Trap, took)
	}
	v.finishAfter(took)
}

// Release ends a simulated disk hang. The write in progress finishes at once.
func (v *Volume) Release() {
	v.Held = false
	v.finishAfter(0)
}

func (v *Volume) finishAfter(d time.Duration) {
	v.ticket++
	ticket := v.ticket
	v.host.After(d, func() {
		if ticket == v.ticket && len(v.flight.Writes) > 0 && !v.Held {
			v.finish()
		}
	})
}

// finish carries out the write in progress.
func (v *Volume) finish() {
	env := v.env()
	if v.fire(swarm.WriteError) {
		v.fs.Fail([...]vfs.Op{vfs.OpWrite, vfs.OpSyncData}[v.draw.Pick(2)], 1, errInjected)
	}
	err := v.store.Write(v.flight.Writes)
	v.fs.ClearFaults()
	v.interrupted = errors.Is(err, logmanager.ErrAgain)
	if v.interrupted {
		v.host.Count("a write waits for space")
		v.finishAfter(env.Swarm.Election / 4)
		return
	}
	if err != nil {
		env.check(Injected(err), "I94 a group fails alone", "m%d: the log fails: %v", env.Index, err)
		v.host.Crash(v.draw.Chance(0.5))
		return
	}
	for i, d := range v.flight.Members {
		d.written(&v.flight.Writes[i])
	}
	if slices.ContainsFunc(v.flight.Members, func(d *Disk) bool { return d != v.flight.Members[0] }) {
		v.host.Count("a write for several groups")
	}
	v.flight.Reset()
	v.Reclaim()
	v.Start()
}

// written records that w is durable, and notifies the member if it is still running.
func (d *Disk) written(w *logmanager.Write) {
	env := d.env
	d.waiting--
	env.History.Durable(env.Member, w)
	env.Note("written", w.Seq, uint64(env.Durable.Last()))
	if d.store != nil {
		env.News.Written = w.Seq
		env.Written()
	}
}

// Reclaim frees old segments of the shared log until the store has nothing more to free. The store first copies any
// entries that are still needed to the end of the log.
func (v *Volume) Reclaim() {
	env := v.env()
	for steps, more := 0, true; more; steps++ {
		env.check(steps < 1000, Bounded, "m%d moves groups without end", env.Index)
		var large []raft.GroupID
		var err error
		writes := v.fs.Count(vfs.OpWrite)
		v.reclaiming = true
		large, more, err = v.store.Reclaim()
		if v.fs.Count(vfs.OpWrite) > writes {
			v.host.Count("a move")
		}
		if err == nil {
			err = v.prepare()
		}
		powerless := !v.reclaiming || errors.Is(err, vfs.ErrCrashed)
		v.reclaiming = false
		if powerless {
			v.host.Count("power fails while space is reclaimed")
			v.host.Crash(true)
			return
		}
		env.check(err == nil, "disk", "m%d: reclaim: %v", env.Index, err)
		if len(large) > 0 {
			v.host.Shed(large)
		}
	}
}

// prepare removes old log segments and creates a new one. It ignores injected disk-full errors.
func (v *Volume) prepare() error {
	err := v.store.Prepare()
	if room := v.store.Room(); room != v.room {
		v.room = room
		for _, d := range v.disks {
			if d.store != nil {
				d.env.Arrived()
			}
		}
	}
	if v.short && Injected(err) {
		return nil
	}
	return err
}

// SetSpace sets how many bytes are free on the disk of a running host. A negative value removes the limit.
func (v *Volume) SetSpace(bytes int64) {
	v.short = bytes >= 0
	v.fs.SetSpace(bytes)
	err := v.prepare()
	v.env().check(err == nil, "disk", "m%d: prepare: %v", v.env().Index, err)
}

// Room returns how many more bytes the members may write.
func (v *Volume) Room() int64 { return v.room }

// Accepts reports whether a member's log can be loaded, created or removed without waiting.
func (v *Volume) Accepts(d *Disk) bool { return d.Idle() && !v.short && !v.interrupted }

// disturb randomly decides whether to inject a power loss while old log segments are garbage-collected. Occasionally it
// also checks, on a copy of the disk, that a power loss now would lose no data.
func (v *Volume) disturb() bool {
	if v.draw.Chance(0.02) {
		v.Audit()
	}
	return v.env().Fire(swarm.CrashInWrite, v.draw.Chance(0.03))
}

// Crash randomly decides how much of the write in progress was carried out, and how much unsynced data survives.
func (v *Volume) Crash(power bool) {
	if len(v.flight.Writes) > 0 && !v.Held {
		v.fs.StopAfter(v.draw.Pick(8))
		_ = v.store.Write(v.flight.Writes)
	}
	for i, d := range v.flight.Members {
		d.maybe = append(d.maybe, v.flight.Writes[i])
	}
	for _, d := range v.disks {
		d.waiting = 0
	}
	v.store, v.queue, v.flight = nil, shard.Batch[*Disk]{}, shard.Batch[*Disk]{}
	if power {
		v.fs.Crash(v.keep())
	} else {
		v.fs.Kill()
	}
}
