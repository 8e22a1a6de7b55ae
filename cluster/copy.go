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

// localCopy is the directory as this process knows it, and the state machine of its member.
//
// After a restart, a member applies its log only when a leader says what is committed. So that the
// process can serve without that leader, it keeps a journal of what it has applied. Readers see the
// state from the journal until the member has caught up with it. The same goes for a state that
// another process has sent, because the member does not hear its leader.
type localCopy struct {
	bridge.VersionHold

	writing chan struct{} // full for a whole change, with the journal and the watchers
	journal journal
	watches []func(directory.Changes)

	current atomic.Bool   // the copy has been up to date since the process has started
	version atomic.Uint32 // of the directory, as far as the member has applied
	// keysMayExpire is true while all processes have [expiringKeysLabel].
	keysMayExpire atomic.Bool

	mu      sync.RWMutex
	applied *directory.State
	saved   *directory.State                  // nil once applied has taken its place
	next    chan struct{}                     // closed at the next change
	waiters map[string]map[chan struct{}]bool // see follow
	fetched int                               // how many states have come from other processes
	// The copy has all that was committed before the last of these times.
	firstSync, lastSync time.Time
}

func openCopy(dir string, log *slog.Logger) *localCopy {
	d := &localCopy{
		journal: journal{dir: dir, log: log}, applied: directory.New(), next: make(chan struct{}),
		waiters: map[string]map[chan struct{}]bool{}, writing: make(chan struct{}, 1),
	}
	d.saved = d.journal.load()
	return d
}

// write waits until no other change is under way. That may take as long as the disk does.
func (d *localCopy) write() (done func()) {
	d.writing <- struct{}{}
	return func() { <-d.writing }
}

// read calls f with the state, which may be stale. f must not block, or keep the state. It may keep
// the records.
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

// follow returns a channel that gets a value whenever the record of a name may have changed, until
// stop is called. So a change does not wake those who wait for other groups.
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

// watch has f called after each change. f may read, and must not block.
func (d *localCopy) watch(f func(directory.Changes)) {
	defer d.write()()
	d.watches = append(d.watches, f)
}

// syncMark is the beginning of an attempt to bring the copy up to date.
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

// confirm notes that such an attempt has succeeded. A peer's state, unless it is nil, replaces the
// copy. The saved state goes even if its index is higher: the directory may have gone back in time.
func (d *localCopy) confirm(m syncMark, peers *directory.State) {
	defer d.write()()
	d.mu.Lock()
	before := d.saved
	switch {
	case peers != nil && peers.Index > d.applied.Index:
		d.saved = peers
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

// currentWithin reports whether the copy has all that was committed until a short time ago.
func (d *localCopy) currentWithin(limit time.Duration) bool {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return time.Since(d.lastSync) < limit
}

// age returns how long ago the copy was first up to date.
func (d *localCopy) age() time.Duration {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return time.Since(d.firstSync)
}

// publish announces a change of the applied state, unless readers see the saved one.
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

// announce stores a change of what readers see, and tells them.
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

// nudge puts a value into a channel, unless that is full.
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

// ApplyBatch implements [fsm.BatchApplier]. A command that can't be read fails the member: a later
// release may understand it, so a refusal would let the states diverge.
func (d *localCopy) ApplyBatch(b *fsm.Batch) error {
	defer d.write()()
	var ch directory.Changes
	var steps []byte
	for i := range b.Entries {
		e := &b.Entries[i]
		if len(e.Data) == 0 {
			continue // a barrier
		}
		cmd, err := directory.DecodeCommand(e.Data)
		if err != nil {
			return fmt.Errorf("cluster: entry %d: %w", e.Index, err)
		}
		d.mu.Lock()
		refusal := d.applied.Apply(e.Index, cmd, &ch)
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
	d.applied = s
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
