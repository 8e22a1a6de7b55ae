package typed

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/btree"
)

// This file opens and closes the store of a member that keeps its Maps on disk. The design is in
// docs/internals/decisions/0031-maps-on-disk.md.

var errNoMaps = errors.New("typed: a state with the option Codec or its own method Snapshot can't have a typed.Map, so " +
	"nothing of it could be on disk: leave Options.State unset")

// OpenState implements bridge.Machine.
func (m checkpoints) OpenState(life context.Context, engine kv.Engine, o kv.Options) error {
	if m.app.state.savesItself || m.app.codec != nil {
		return bridge.Setting(errNoMaps)
	}
	m.schedule = newCheckpointSchedule(engine, o.Logger)
	err := m.open(life, engine, o)
	// The engine confirms damage at the next opening, and then starts afresh at the one after that.
	for attempt := 0; attempt < 2 && errors.Is(err, raft.ErrCorrupt) && o.CopyOf == ""; attempt++ {
		o.Logger.Error("typed: the state on disk is damaged; the member gets it from a snapshot, the log or the leader; "+
			"check the disk", "error", err)
		err = m.open(life, engine, o)
	}
	if err != nil {
		return fmt.Errorf("typed: open the state in %s: %w", o.Dir, err)
	}
	if o.Failed != nil {
		m.disk.OnFail(o.Failed)
	}
	return nil
}

func (m checkpoints) open(life context.Context, engine kv.Engine, o kv.Options) error {
	disk, root, err := btree.OpenDisk(life, engine, o)
	if err != nil {
		return err
	}
	m.disk = disk
	if root != nil {
		err = m.resume(root, o.Logger)
	}
	if err != nil {
		m.disk = nil
		// The first error is the one that matters.
		_ = disk.Close()
	}
	return err
}

// resume continues with the state of the store's last checkpoint.
//
// If a [canary] has written that checkpoint and this program can't use it, the member starts as if it had lost its
// state. The checkpoint stays in effect until the member has got as far again, in case it is the last copy.
func (m checkpoints) resume(root []byte, log *slog.Logger) error {
	head, err := decodeCheckpointHead(root)
	if err != nil {
		return err
	}
	m.schedule.life = head.life
	var loaded *loadedState
	unusable := errors.New("it is of a release that has removed a field")
	if head.canary.onlyFor == "" || head.canary.onlyFor == m.app.schemas.own.id() {
		if err := m.disk.Guard(func() { loaded, unusable = m.readCheckpoint() }); err != nil {
			return err
		}
	}
	switch {
	case unusable == nil:
		m.schedule.resumed, m.schedule.canary = head.applied, head.canary
		snapshots(m).install(loaded, head.applied, head.restored)
	case head.canary.is:
		m.schedule.floor = head.applied
		log.Warn("typed: this program can't use the state that a canary has left on disk, so it gets the state from a "+
			"snapshot, the log or the leader", "index", uint64(head.applied), "error", unusable)
	default:
		return fmt.Errorf("%w: this program can't read it: %w; keep the data, and run a release that can", raft.ErrFormat, unusable)
	}
	return nil
}

func (m checkpoints) readCheckpoint() (_ *loadedState, err error) {
	l, r := &loadedState{state: m.app.state.zero(), begun: time.Now()}, bufio.NewReader(m.disk.Stream())
	if l.flags, l.keys, err = readHead(r); err != nil {
		return nil, err
	}
	if err := m.app.state.packed.DecodeCheckpoint(m.disk, r, l.state); err != nil {
		return nil, err
	}
	m.app.state.makeMaps(l.state)
	m.app.state.finishLoading(l.state, false)
	return l, nil
}

// CloseState implements bridge.Machine. It writes no last checkpoint, so each start recovers as it would after a crash.
func (m checkpoints) CloseState() error {
	if m.disk == nil || m.closed.Load() {
		return nil
	}
	if last := m.schedule.last; last != nil {
		<-last.done
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.closed.Store(true)
	return m.disk.Close()
}

// Durable implements bridge.Machine.
func (m checkpoints) Durable() bridge.Durable {
	if m.disk == nil {
		return nil
	}
	return durable(m)
}

// Progress implements bridge.Machine.
func (m checkpoints) Progress() uint64 {
	if m.disk == nil {
		return 0
	}
	return m.disk.Progress()
}

// These are the health warnings about a state on disk. See docs/FINDINGS.md.
const (
	warnStateWaits = "state-waits"
	warnNoSnapshot = "no-snapshot"
)

func (m *store) diskWarnings() (all []bridge.Warning) {
	if m.disk != nil && (durable{m}).IsFull() {
		all = append(all, bridge.Warning{Kind: warnStateWaits, Text: fmt.Sprintf("the state of %s waits for room on its "+
			"disk, and that disk counts as full meanwhile; enlarge it", m.id)})
	}
	if err := m.unwritable.Load(); err != nil {
		all = append(all, bridge.Warning{Kind: warnNoSnapshot, Text: fmt.Sprintf("the state of %s can't be written to its "+
			"disk, so its snapshots fail, and its memory and its log grow: %v", m.id, *err)})
	}
	return all
}

// checkpointHead holds what a checkpoint stores in addition to the content of a snapshot.
type checkpointHead struct {
	// applied is the index of the last entry in the state.
	applied raft.Index
	// restored is the index at which a backup was last restored, or 0.
	restored raft.Index
	canary   canary
	// life is the group's random ID (raft.Configuration.Life), or 0 if it had none.
	life uint64
}

func (h checkpointHead) encode() []byte {
	b := binary.AppendUvarint(binary.AppendUvarint(nil, uint64(h.applied)), uint64(h.restored))
	b = appendBytes(append(b, flag(h.canary.is, 1)), h.canary.onlyFor)
	if h.life != 0 {
		b = binary.AppendUvarint(b, h.life)
	}
	return b
}

func decodeCheckpointHead(b []byte) (checkpointHead, error) {
	r := fields{rest: b}
	h := checkpointHead{raft.Index(r.number()), raft.Index(r.number()), canary{r.number() != 0, string(r.bytes())}, 0}
	if len(r.rest) > 0 {
		h.life = r.number()
	}
	if r.short || len(r.rest) > 0 {
		return h, fmt.Errorf("%w: the head of its checkpoint can't be read", raft.ErrFormat)
	}
	return h, nil
}

// id is equal for two programs that have the same commands and types.
func (s *schema) id() string {
	sum := hashOf([]byte(s.data))
	return string(sum[:])
}
