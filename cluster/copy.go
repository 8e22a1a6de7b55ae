package cluster

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/raft"
)

// localCopy is this process's copy of the directory group's state. It is also the state machine of the local member.
//
// After a restart, a member applies its log only once a leader sends the commit index. To serve without that leader,
// the process keeps a journal of the applied state. Readers see the journal's state until the member has caught up with
// it. The same holds for a state fetched from another process while the member can't reach its leader.
type localCopy struct {
	bridge.VersionHold

	writing chan struct{} // a lock that covers a whole change, including the journal and the watchers
	journal journal
	watches []func(directory.Changes)

	current atomic.Bool   // the copy has been up to date at least once since the process started
	version atomic.Uint32 // the directory group's format version, as applied by the member
	// keysMayExpire is true while all processes have [expiringKeysLabel].
	keysMayExpire atomic.Bool

	mu      sync.RWMutex
	applied *directory.State
	saved   *directory.State                  // the journal's or a fetched state; nil once applied has caught up
	next    chan struct{}                     // closed at the next change
	waiters map[string]map[chan struct{}]bool // see follow
	fetched int                               // how many states have come from other processes
	// firstSync is when the copy was first brought up to date. The copy contains every command that was committed
	// before lastSync.
	firstSync, lastSync time.Time
	// lastForget is when the copy last applied a Forget command, or took over a whole state, which may include one.
	// Every process tracks this time, because any of them may become the directory group's leader.
	lastForget time.Time
}

func openCopy(dir string, log *slog.Logger) *localCopy {
	d := &localCopy{
		journal: journal{dir: dir, log: log}, applied: directory.New(), next: make(chan struct{}),
		waiters: map[string]map[chan struct{}]bool{}, writing: make(chan struct{}, 1),
	}
	d.saved = d.journal.load()
	return d
}

// write takes the lock for changes, and returns the function that releases it. It may block on another change's disk
// I/O.
func (d *localCopy) write() (done func()) {
	d.writing <- struct{}{}
	return func() { <-d.writing }
}

// read calls f with the state, which may be stale. f must not block, or retain the state. It may retain the records.
func (d *localCopy) read(f func(*directory.State)) {
	d.mu.RLock()
	defer d.mu.RUnlock()
	if d.saved != nil {
		f(d.saved)
	} else {
		f(d.applied)
	}
}

// group returns the record of a name, see [directory.State.Resolve].
func (d *localCopy) group(name string) (g directory.Group) {
	d.read(func(s *directory.State) { g = s.Resolve(name) })
	return g
}

// changed returns a channel that is closed after the next change.
func (d *localCopy) changed() <-chan struct{} {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.next
}

// follow returns a channel that is signaled whenever the record of name may have changed, until stop is called. Unlike
// changed, it ignores changes of other groups.
func (d *localCopy) follow(name string) (changed <-chan struct{}, stop func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.waiters[name] == nil {
		d.waiters[name] = map[chan struct{}]bool{}
	}
	waiter := make(chan struct{}, 1)
	d.waiters[name][waiter] = true
	return waiter, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if delete(d.waiters[name], waiter); len(d.waiters[name]) == 0 {
			delete(d.waiters, name)
		}
	}
}

// watch registers f to be called after each change. f may call read, and must not block.
func (d *localCopy) watch(f func(directory.Changes)) {
	defer d.write()()
	d.watches = append(d.watches, f)
}

// syncMark records the start of an attempt to bring the copy up to date.
type syncMark struct {
	at      time.Time
	fetched int
	byPeer  bool
}

func (d *localCopy) beginSync() syncMark {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return syncMark{at: time.Now(), fetched: d.fetched}
}

// confirm records that the sync attempt m has succeeded. peers is the state fetched from another process, or nil. A
// state that d.saved held before the attempt is discarded even if its index is higher, because the directory group may
// have been rolled back.
func (d *localCopy) confirm(m syncMark, peers *directory.State) {
	defer d.write()()
	d.mu.Lock()
	before := d.saved
	switch {
	case peers != nil && peers.Index > d.applied.Index:
		d.saved, d.lastForget = peers, time.Now()
		d.fetched++
	case peers != nil, !m.byPeer && m.fetched == d.fetched:
		d.saved = nil
	}
	if m.at.After(d.lastSync) {
		d.lastSync = m.at
	}
	if d.firstSync.IsZero() {
		d.firstSync = time.Now()
	}
	d.mu.Unlock()
	if !d.current.Swap(true) || d.saved != before {
		d.announce(directory.Changes{All: true}, nil)
	}
}

// currentWithin reports whether the copy has everything that was committed more than limit ago.
func (d *localCopy) currentWithin(limit time.Duration) bool {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return time.Since(d.lastSync) < limit
}

// forgotWithin reports whether the directory group may have forgotten a process less than limit ago.
func (d *localCopy) forgotWithin(limit time.Duration) bool {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return time.Since(d.lastForget) < limit
}

// age returns how long ago the copy was first up to date.
func (d *localCopy) age() time.Duration {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return time.Since(d.firstSync)
}

// publish announces a change of the applied state, unless readers still see a newer saved state.
func (d *localCopy) publish(ch directory.Changes, steps []byte) {
	if d.saved != nil {
		if d.applied.Index < d.saved.Index {
			return
		}
		d.mu.Lock()
		d.saved, ch.All = nil, true
		d.mu.Unlock()
	}
	d.announce(ch, steps)
}

// announce writes a visible change to the journal, and notifies the watchers and waiters.
func (d *localCopy) announce(ch directory.Changes, steps []byte) {
	if ch.All {
		d.journal.rewrite(cmp.Or(d.saved, d.applied))
	} else {
		d.journal.append(steps, d.applied)
	}
	for _, f := range d.watches {
		f(ch)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	close(d.next)
	d.next = make(chan struct{})
	if ch.All {
		ch.Names = slices.Collect(maps.Keys(d.waiters))
	}
	for _, name := range ch.Names {
		for waiter := range d.waiters[name] {
			nudge(waiter)
		}
	}
}

// nudge signals a channel without blocking.
func nudge(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func (d *localCopy) close() {
	defer d.write()()
	d.journal.close()
}

// Apply implements [fsm.StateMachine]. Members call ApplyBatch instead.
func (d *localCopy) Apply(e raft.Entry) any {
	var b fsm.Batch
	b.Reset([]raft.Entry{e})
	if err := d.ApplyBatch(&b); err != nil {
		return err
	}
	return b.Result(0)
}

// ApplyBatch implements [fsm.BatchApplier]. A command that can't be decoded stops the member. Skipping the command
// would let the states diverge, because members of a later release may apply it.
func (d *localCopy) ApplyBatch(b *fsm.Batch) error {
	defer d.write()()
	var ch directory.Changes
	var steps []byte
	for i := range b.Entries {
		e := &b.Entries[i]
		if len(e.Data) == 0 {
			continue // an empty entry is only a barrier
		}
		cmd, err := directory.DecodeCommand(e.Data)
		if err != nil {
			return fmt.Errorf("cluster: entry %d: %w", e.Index, err)
		}
		d.mu.Lock()
		refusal := d.applied.Apply(e.Index, cmd, &ch)
		if cmd.Forget != "" {
			d.lastForget = time.Now()
		}
		d.mu.Unlock()
		b.SetResult(i, refusal)
		steps = append(steps, directory.EncodeStep(e.Index, cmd)...)
	}
	if steps != nil {
		d.publish(ch, steps)
	}
	return nil
}

// OnConfiguration implements [fsm.ConfigurationWatcher].
func (d *localCopy) OnConfiguration(c raft.Configuration) {
	d.version.Store(c.Version)
	d.keysMayExpire.Store(allUnderstandExpiringKeys(&c))
}

// Snapshot implements [fsm.StateMachine].
func (d *localCopy) Snapshot() (fsm.Saver, error) { return imageSaver{d.applied.Image()}, nil }

// Digest implements [fsm.Digester].
func (d *localCopy) Digest() (fsm.Saver, error) { return d.Snapshot() }

type imageSaver struct{ image *directory.Image }

func (s imageSaver) Save(_ context.Context, w fsm.SnapshotWriter) error {
	_, err := w.Write(s.image.Encode())
	return err
}

func (imageSaver) Release() {}

// Restore implements [fsm.StateMachine].
func (d *localCopy) Restore(r fsm.SnapshotReader) error {
	s, err := readState(r)
	if err != nil {
		return err
	}
	defer d.write()()
	d.mu.Lock()
	d.applied, d.lastForget = s, time.Now()
	d.mu.Unlock()
	d.publish(directory.Changes{All: true}, nil)
	return nil
}

// CheckBackup implements [fsm.BackupChecker].
func (d *localCopy) CheckBackup(r fsm.SnapshotReader) error {
	_, err := readState(r)
	return err
}

func readState(r io.Reader) (*directory.State, error) {
	data, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
	return directory.DecodeState(data)
}
