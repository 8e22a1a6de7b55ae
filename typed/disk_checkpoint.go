package typed

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/btree"
	"github.com/jraft-go/jraft/typed/internal/pack"
)

// This file writes checkpoints. Commands change a state on disk only in memory. A checkpoint stores the changed entries
// of the Maps, all other fields, the idempotency keys and the applied index in one transaction, while commands go on.
// Only the applier's goroutine calls the methods in this file.

const (
	// checkpointBytes is how much memory the changes of the Maps may take before a checkpoint begins. A restart applies
	// those changes again.
	checkpointBytes = 16 << 20
	// maxCheckpointGrowth bounds by what factor that limit grows. It grows with the rest of the state, such as the
	// idempotency keys, because each checkpoint writes all of that.
	maxCheckpointGrowth = 4
	// Changes that are older than checkpointAge get a checkpoint once they take a quarter of checkpointBytes. So a member that
	// is not under full load has little to apply again.
	checkpointAge = 5 * time.Second
)

// checkpointSchedule decides when the next checkpoint begins.
type checkpointSchedule struct {
	log *slog.Logger
	// least is usually checkpointBytes.
	least int
	// due is the size of the changes at which the next checkpoint begins. Commands wait if the changes grow by a further
	// step before that checkpoint has ended.
	due, step int
	// last is the latest checkpoint, or nil.
	last *checkpoint

	// resumed is the index of the checkpoint with which the member has started, or 0.
	resumed raft.Index
	// life is the group's ID in the checkpoint that the store had at the start, or 0.
	life uint64
	// floor is the index of a checkpoint in the store that this program can't use, or 0. No earlier state replaces it.
	floor raft.Index
	// canary is the value in the head of the latest checkpoint.
	canary canary
	// configured is the index of the configuration that was applied last.
	configured raft.Index
	// replaced is true if the state was loaded or restored after the latest checkpoint began.
	replaced bool
}

func newCheckpointSchedule(engine kv.Engine, log *slog.Logger) checkpointSchedule {
	least := checkpointBytes
	if eager, ok := engine.(kv.Eager); ok {
		least = eager.CheckpointBytes()
	}
	return checkpointSchedule{log: log, least: least, due: least, step: least}
}

// checkpoint is one checkpoint. It is the fsm.Saver of a snapshot that has only metadata.
type checkpoint struct {
	head  checkpointHead
	begun time.Time
	// trees is nil once [store.endCheckpoint] has dealt with the checkpoint.
	trees *btree.Checkpoint

	// The remaining fields may be read once done is closed.
	done chan struct{}
	// err is nil if the checkpoint is durable.
	err error
	// written is true if the store has the changes of the Maps.
	written bool
	// restBytes is the size of all that is not in a Map.
	restBytes int
}

func (c *checkpoint) isRunning() bool {
	select {
	case <-c.done:
		return false
	default:
		return true
	}
}

// Save implements [fsm.Saver]. It only waits until the checkpoint is durable.
func (c *checkpoint) Save(ctx context.Context, _ fsm.SnapshotWriter) error {
	select {
	case <-c.done:
		return c.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Release implements [fsm.Saver].
func (*checkpoint) Release() {}

// durable implements bridge.Durable.
type durable struct{ *store }

// Applied implements [fsm.Durable].
func (m durable) Applied() (raft.Index, error) {
	if m.applied == m.schedule.resumed {
		return m.applied, nil
	}
	return m.applied, m.beginCheckpoint().Save(context.Background(), nil)
}

// StoredLife implements bridge.Durable.
func (m durable) StoredLife() uint64 { return m.schedule.life }

// Checkpoint implements bridge.Durable.
func (m durable) Checkpoint() (fsm.Saver, error) {
	if m.Ended() {
		return nil, errEnded
	}
	m.noteLosses(snapshots(m).inspectAll(nil))
	return m.beginCheckpoint(), nil
}

// IsFull implements bridge.Durable.
func (m durable) IsFull() bool { return !m.closed.Load() && m.disk.IsFull() }

// boundChanges bounds the memory that the changes of the Maps take. It begins a checkpoint if one is due, and waits if
// the disk is too slow for the commands. Call it without the lock, before commands run.
func (m *store) boundChanges() {
	if m.disk == nil {
		return
	}
	s := &m.schedule
	if s.last != nil && s.last.isRunning() {
		if m.unwritten() < s.due+s.step {
			return
		}
		<-s.last.done
	}
	m.endCheckpoint()
	if unwritten := m.unwritten(); unwritten >= s.due || s.isWorthwhile(unwritten) {
		m.startCheckpoint()
	}
}

// isWorthwhile reports whether changes of the given size get a checkpoint before one is due. The latest checkpoint must
// not be running.
func (s *checkpointSchedule) isWorthwhile(unwritten int) bool {
	last := s.last
	return last != nil && last.written && unwritten >= max(s.least/4, last.restBytes) && time.Since(last.begun) >= checkpointAge
}

// unwritten returns roughly how much memory a checkpoint would free.
func (m *store) unwritten() (bytes int) {
	for _, f := range m.app.state.mapFields {
		if tree := f.in(m.state).Tree(); tree != nil && f.stored {
			bytes += tree.Unwritten()
		}
	}
	return bytes
}

// treesOf returns the trees of the Maps that snapshots have, and those of the other Maps.
func (t *stateType) treesOf(state any) (saved, unsaved []*btree.Tree) {
	for _, f := range t.mapFields {
		switch tree := f.in(state).Tree(); {
		case tree == nil:
		case f.stored:
			saved = append(saved, tree)
		default:
			unsaved = append(unsaved, tree)
		}
	}
	return saved, unsaved
}

// endCheckpoint frees the changes that the latest checkpoint has written, and decides when the next one is due. The
// checkpoint must not be running.
func (m *store) endCheckpoint() {
	s := &m.schedule
	c := s.last
	if c == nil || c.trees == nil {
		return
	}
	if c.written {
		m.mu.Lock()
		c.trees.Prune()
		m.mu.Unlock()
		s.step = min(max(s.least, c.restBytes), maxCheckpointGrowth*s.least)
		s.due = s.step
	} else {
		s.due = m.unwritten() + s.step
	}
	c.trees = nil
}

// beginCheckpoint returns a checkpoint of the present state. It is the latest one if that will do.
func (m *store) beginCheckpoint() *checkpoint {
	s := &m.schedule
	if last := s.last; last != nil && !s.replaced && last.head == m.checkpointHead() && (last.isRunning() || last.err == nil) {
		return last
	}
	return m.startCheckpoint()
}

func (m *store) checkpointHead() checkpointHead {
	return checkpointHead{m.applied, m.restored, m.canary(), m.conf.Load().life}
}

// canary returns the value for the head of a checkpoint of the present state.
func (m *store) canary() canary {
	// After a start, the member applies configurations again that are older than its state, and so say nothing about it.
	if s := &m.schedule; m.applied == s.resumed && s.configured <= s.resumed {
		return s.canary
	}
	return m.others.canary(m.app.eventsOf(m.state))
}

// checkpointForConfiguration begins a checkpoint if this member has become a canary, or has ceased to be one.
//
// It also begins the first checkpoint of a loaded state, since a configuration follows each of those. Nothing waits for
// that checkpoint. Until it is durable, the last one, a snapshot or the log still has the state.
func (m *store) checkpointForConfiguration(index raft.Index) {
	if m.disk == nil {
		return
	}
	s := &m.schedule
	s.configured = index
	if s.replaced || s.canary != m.canary() {
		m.startCheckpoint()
	}
}

// startCheckpoint captures the state, and writes it in the background, after the checkpoints that are still running.
func (m *store) startCheckpoint() *checkpoint {
	s := &m.schedule
	if s.last != nil && !s.last.isRunning() {
		m.endCheckpoint()
	}
	previous, c := s.last, &checkpoint{head: m.checkpointHead(), begun: time.Now(), done: make(chan struct{})}
	s.last, s.replaced, s.canary = c, false, c.head.canary
	trees, rest, err := m.captureCheckpoint()
	c.trees = trees
	go func(floor raft.Index, log *slog.Logger) {
		defer close(c.done)
		if previous != nil {
			<-previous.done
		}
		if err == nil {
			failure := m.disk.Guard(func() { err = c.write(trees, rest, floor) })
			err = cmp.Or(failure, err)
		}
		c.err = err
		// Don't stop the member. Only a method MarshalBinary can fail here, and it would do so on all members.
		if c.written {
			m.unwritable.Store(nil)
		} else if m.disk.Err() == nil {
			m.unwritable.Store(&err)
			log.Error("typed: the state can't be written to the disk, so its changes stay in memory", "error", err)
		}
	}(s.floor, s.log)
	return c
}

// captureCheckpoint freezes the changes of the Maps, and returns a saver for the rest of the state.
func (m *store) captureCheckpoint() (trees *btree.Checkpoint, rest *saver, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	defer m.comparer.notePause(time.Now(), false)
	trees = m.disk.Begin(m.app.state.treesOf(m.state))
	// After a read error, a command may have computed anything.
	if err := m.disk.Err(); err != nil {
		return trees, nil, err
	}
	state, err := m.app.state.draft(m.state, pack.OmitZero)
	if err != nil {
		return trees, nil, fmt.Errorf("typed: the state can't be encoded: %w", err)
	}
	state.draft.Refer()
	rest = snapshots{m}.newSaver(state)
	// No other member reads a checkpoint.
	rest.others = otherPrograms{}
	return trees, rest, nil
}

func (c *checkpoint) write(trees *btree.Checkpoint, rest *saver, floor raft.Index) (err error) {
	if c.head.applied < floor {
		trees.Spill()
		c.written = true
		return fmt.Errorf("%w: the disk still has the state up to entry %d, which this program can't use, and this member "+
			"has applied only entry %d", raft.ErrBusy, floor, c.head.applied)
	}
	c.restBytes, err = trees.Commit(c.head.encode(), func(w io.Writer) error {
		return rest.Save(context.Background(), streamOnly{w})
	})
	c.written = err == nil
	return err
}

// streamOnly is a fsm.SnapshotWriter for a state that adds no files.
type streamOnly struct{ io.Writer }

// AddFile implements [fsm.SnapshotWriter].
func (streamOnly) AddFile(name, _ string) error {
	return fmt.Errorf("typed: a checkpoint can't have the file %s", name)
}
