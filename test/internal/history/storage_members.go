package history

import (
	"context"
	"errors"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/kv/kvtest"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
)

// This file starts and stops the members of [PlayStorage], and injects the faults of their disks.

// shopMember is one member, with its disks.
type shopMember struct {
	raft.Peer
	edition edition
	// files has the log and the snapshots. store has the Maps if onDisk is set, and otherwise perhaps older ones.
	files  *vfs.Mem
	store  *kvtest.Disk
	onDisk bool
	faults *storeFaults
	// mayLackState is true from a loss of the member's state until the member has answered a query.
	mayLackState bool

	// node is nil while the member is down. The remaining fields are replaced at each start.
	node      *node.Node
	release   shopRelease
	link      transport.Transport
	log       *logmanager.Segments
	snapshots *snapshot.Files
}

func (m *shopMember) isWitness() bool { return m.Priority == raft.Witness }

func (m *shopMember) replaceStore(d dice) {
	m.store = &kvtest.Disk{Before: m.faults.before, ChangeBytes: pick(d, []int{1 << 10, 8 << 10, 64 << 10}), Slow: d.oneIn(2)}
}

// site is a place in the library that uses the store. It is recognized by the name of a function on the stack.
type site struct {
	name, function string
	isWrite        bool
}

var (
	readInCommand     = site{"a read error in a command", "(*machine).applyAll", false}
	readInTrial       = site{"a read error in a trial", "(*Store).Try", false}
	readInQuery       = site{"a read error in a query", "(*queries).call", false}
	readInAlarm       = site{"a read error in an alarm", "history.nextTimer", false}
	readInSnapshot    = site{"a read error in a snapshot", "/snapshotter.", false}
	readInDigest      = site{"a read error in a digest", "entryWriter).isSorted", false}
	readInRestore     = site{"a read error in a restore", "loader.load", false}
	readInStart       = site{"a read error in a start", "(*machine).OpenState", false}
	writeInCheckpoint = site{"a write error in a checkpoint", "(*checkpoint).write", true}
	writeInRestore    = site{"a write error in a restore", "loader.load", true}
	writeInCheck      = site{"a write error in the check of a backup", "loader.CheckBackup", true}
	writeInIndex      = site{"a write error in a new index", "(*Disk).buildIndex", true}

	readInPrefetch = site{"a read error in a prefetch", "(*Prefetch).runInTurn", false}

	sites = []site{readInCommand, readInTrial, readInQuery, readInAlarm, readInSnapshot, readInDigest, readInRestore,
		readInStart, writeInCheckpoint, writeInRestore, writeInCheck, writeInIndex, readInPrefetch}
)

// isOnStack reports whether the name of a calling function contains one of the given texts.
func isOnStack(functions ...string) bool {
	var callers [96]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(2, callers[:])])
	for more := true; more; {
		var f runtime.Frame
		f, more = frames.Next()
		if slices.ContainsFunc(functions, func(name string) bool { return strings.Contains(f.Function, name) }) {
			return true
		}
	}
	return false
}

// storeFaults makes the calls of one member's store slow, or makes one fail.
type storeFaults struct {
	mu   sync.Mutex
	dice dice
	// slowest is the longest delay of a call.
	slowest time.Duration
	// armed is where a call will fail after skipped others, or zero.
	armed   site
	skipped int
	// struck is where a call has failed since the member's start, or zero.
	struck   site
	struckAt time.Time
}

func (f *storeFaults) arm(s site, skipped int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.armed, f.skipped = s, skipped
}

func (f *storeFaults) lastFault() (site, time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.struck, f.struckAt
}

func (f *storeFaults) takeFault() (struck site) {
	f.mu.Lock()
	defer f.mu.Unlock()
	struck, f.struck = f.struck, site{}
	return struck
}

func (f *storeFaults) before(isWrite bool) error {
	delay, err := f.draw(isWrite)
	// Delay only work that runs without the state's lock. Virtual time stands still while a goroutine waits for a lock.
	if delay > 0 && isOnStack(writeInCheckpoint.function, writeInRestore.function, writeInCheck.function, "(*saver).Save") {
		time.Sleep(delay)
	}
	return err
}

func (f *storeFaults) draw(isWrite bool) (delay time.Duration, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.armed.name != "" && f.armed.isWrite == isWrite && isOnStack(f.armed.function) {
		f.skipped--
		if f.skipped < 0 {
			f.armed, f.struck, f.struckAt = site{}, f.armed, time.Now()
			return 0, kvtest.ErrInjected
		}
	}
	if isWrite || f.dice.oneIn(128) {
		delay = f.dice.upTo(f.slowest)
	}
	return delay, nil
}

// start starts a member that is down. The start may fail only by an injected fault.
func (r *storageRun) start(m *shopMember) {
	r.logf("start %s: on disk: %t, %+v", m.ID, m.onDisk, m.edition)
	m.release, m.link = r.release(m.edition), r.network.Transport(m.Addr)
	var err error
	m.log, err = logmanager.StartSegments(m.files, "log",
		logmanager.SegmentOptions{Peer: m.ID, FirstSegmentBytes: 8 << 10, MaxSegmentBytes: 8 << 10})
	if err == nil {
		m.snapshots, err = snapshot.Open(m.files, "snapshot", snapshot.Options{Group: "default", Peer: m.ID, Keep: r.policy.Keep})
	}
	if err != nil {
		r.failf(onlyFaultsStop, "the files of %s can't be opened: %v", m.ID, err)
		return
	}
	o := node.Options{
		ID: m.ID, Dir: filepath.Join(r.dir, string(m.ID)), Transport: m.link, Store: m.log, Snapshots: m.snapshots,
		Witness: m.isWitness(), StateMachine: m.release.newMachine(), Version: m.release.version,
		HeartbeatInterval: time.Second / 3, Snapshot: r.policy, Logger: r.logger,
	}
	for _, other := range r.members {
		o.Peers = append(o.Peers, other.Peer)
	}
	if m.onDisk {
		o.State = m.store
	}
	var n *node.Node
	r.unlocked(func() { n, err = node.Start(o) })
	if err != nil {
		r.checkFailure(m, err)
		m.closeFiles()
		return
	}
	m.node = n
	r.checkStateIsKept(m)
}

func (m *shopMember) closeFiles() {
	// Errors are expected after a power cut.
	_ = errors.Join(m.link.Close(), m.log.Close(), m.snapshots.Close())
}

// stop stops a member, if it runs.
func (r *storageRun) stop(m *shopMember) {
	n := m.node
	if n == nil {
		return
	}
	r.halt(m, time.Minute)
	r.checkFailure(m, n.Err())
	m.closeFiles()
}

// halt gives a member the given time to hand over its leadership, and waits until it has stopped.
func (r *storageRun) halt(m *shopMember, patience time.Duration) {
	n := m.node
	m.node = nil
	for _, limit := range []time.Duration{patience, time.Minute} {
		ctx, cancel := context.WithTimeout(context.Background(), limit)
		// Stop also reports the errors of a disk without power.
		r.unlocked(func() { _ = n.Stop(ctx) })
		late := ctx.Err() != nil
		cancel()
		if !late {
			return
		}
	}
	r.failf(everythingEnds, "%s does not stop", m.ID)
}

// cutPower stops members at the same moment. Their logs, snapshots and stores lose data that was not synced.
func (r *storageRun) cutPower(d dice, members ...*shopMember) {
	members = filter(members, func(m *shopMember) bool { return m.node != nil })
	for _, m := range members {
		r.logf("cut the power of %s", m.ID)
		if err := m.node.Err(); err != nil {
			r.checkFailure(m, err)
		}
		// Syncs take no time. So let the files fail a little earlier, perhaps between a write and its sync.
		m.files.StopAfter(d.IntN(4))
	}
	r.pause(d.upTo(100 * time.Millisecond))
	for _, m := range members {
		_ = m.link.Close() // closeFiles does that again
		m.files.StopAfter(0)
		m.store.CutPower(func(n int) int { return d.IntN(n+1) * d.IntN(2) })
	}
	for _, m := range members {
		r.halt(m, 0)
		m.faults.takeFault()
		m.closeFiles()
		m.files.Crash(pick(d, []vfs.Keep{vfs.KeepNone, vfs.KeepSome}))
	}
}

// tend does what a supervisor does: it starts the members that are down or have failed.
func (r *storageRun) tend() {
	for _, m := range r.members {
		if m.node != nil && m.node.Err() != nil {
			r.stop(m)
		}
		r.checkFaultStops(m)
		if m.node == nil && len(r.Failures) == 0 {
			r.start(m)
		}
	}
}
