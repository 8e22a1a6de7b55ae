package typed

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"math"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/keytable"
	"github.com/jraft-go/jraft/typed/internal/btree"
	"github.com/jraft-go/jraft/typed/internal/compare"
	"github.com/jraft-go/jraft/typed/internal/pack"
	"github.com/jraft-go/jraft/typed/internal/schema"
	"github.com/jraft-go/jraft/typed/internal/statetype"
	"github.com/jraft-go/jraft/typed/internal/store"
	"github.com/jraft-go/jraft/typed/internal/wire"
)

// Snapshot implements [fsm.StateMachine].
func (m *machine) Snapshot() (fsm.Saver, error) {
	// Without snapshots, the entry that deletes the group stays in the log, and reaches every replica.
	if m.store.Ended() {
		return nil, store.ErrEnded
	}
	if m.checkpoints != nil {
		// Without a checkpoint that is as new as this snapshot, the next start would load the whole snapshot.
		m.checkpoints.Begin()
	}
	return m.snapshots.snapshot()
}

// digester wraps a [machine] to add the method of [fsm.Digester]. It is used only if the application's state can be
// hashed.
type digester struct{ *machine }

// Digest implements [fsm.Digester].
func (m digester) Digest() (fsm.Saver, error) { return m.snapshots.digest() }

// snapshots captures the state for snapshots, digests and checkpoints. Its savers finish the encoding later, without
// the state's lock.
type snapshots struct {
	app   *registry
	store *store.Store
	gate  *schema.Gate
	// comparer is told for how long each capture has blocked commands.
	comparer    *compare.Comparer
	inspections *inspections
}

func (m *snapshots) snapshot() (pinned fsm.Saver, err error) {
	if m.app.state.SavesItself() {
		m.inspections.inspectAll(m.store)
		return m.pin(false, func(s any) (fsm.Saver, error) { return s.(statetype.Snapshotter).Snapshot() })
	}
	m.store.Capture(func(d *store.Data) {
		var state statetype.Encoded
		if state, err = m.capture(d, pack.OmitZero); err != nil {
			return
		}
		s := m.newSaver(d, state, false)
		if m.app.codec == nil {
			s.found = state.Draft.Inspect(d.State)
		} else {
			s.found = m.app.state.Inspect(d.State, math.MaxInt)
		}
		pinned = s
	})
	return pinned, err
}

func (m *snapshots) digest() (pinned fsm.Saver, err error) {
	if m.app.state.SavesItself() {
		return m.pin(true, func(s any) (fsm.Saver, error) { return s.(fsm.Digester).Digest() })
	}
	m.store.Capture(func(d *store.Data) {
		var state statetype.Encoded
		if state, err = m.capture(d, m.gate.Group().Zeros); err == nil {
			pinned = m.newSaver(d, state.Unchecked(), true)
		}
	})
	return pinned, err
}

// withoutMaps returns the saver for a checkpoint, which only refers to the Maps on the disk.
func (m *snapshots) withoutMaps(d *store.Data) (fsm.Saver, error) {
	state, err := m.draft(d, pack.OmitZero)
	if err != nil {
		return nil, err
	}
	state.Draft.Refer()
	rest := m.newSaver(d, state, false)
	// No other member reads a checkpoint.
	rest.others = schema.Others{}
	return rest, nil
}

// capture is like draft, but the result can also save the entries of a Map on disk. The caller must release it.
func (m *snapshots) capture(d *store.Data, z pack.Zeros) (statetype.Encoded, error) {
	state, err := m.draft(d, z)
	if disk := m.store.Disk(); err == nil && disk != nil {
		state.ReadFrom(disk.View())
	}
	return state, err
}

// draft does the part of the state's encoding that blocks commands.
func (m *snapshots) draft(d *store.Data, z pack.Zeros) (statetype.Encoded, error) {
	defer m.comparer.NotePause(time.Now(), false)
	state, err := m.app.state.Draft(d.State, z)
	if err != nil {
		err = fmt.Errorf("typed: the state can't be encoded: %w", err)
	}
	return state, err
}

// pin calls f, which runs the Snapshot or Digest method of the user's state type. It takes the write lock, because
// those methods may write to the state, for example when they clone a copy-on-write tree.
func (m *snapshots) pin(digest bool, f func(any) (fsm.Saver, error)) (pinned fsm.Saver, err error) {
	m.store.Exclusive(func(d *store.Data) {
		defer m.comparer.NotePause(time.Now(), digest)
		var state fsm.Saver
		if state, err = f(d.State); err == nil && state != nil {
			pinned = m.newSaver(d, state, digest)
		}
	})
	return pinned, err
}

// newSaver wraps a point-in-time view of the application's state with the rest of a snapshot: the head and the
// idempotency keys.
func (m *snapshots) newSaver(d *store.Data, state fsm.Saver, digest bool) *saver {
	head := wire.SnapshotHead{
		OwnCodec: m.app.codec != nil, OwnSnapshot: m.app.state.SavesItself(),
		Staged: m.store.Staged(), Held: m.store.Held(), Expiry: d.Keys.UsesExpiry(),
	}
	keys := d.Keys.Save()
	if digest {
		// The error texts in the replies may differ between releases.
		keys.DropReplies()
	}
	return &saver{head: head, keys: keys, state: state, disk: m.store.Disk(), others: m.gate.Group().Others,
		events: m.app.eventsOf(d.State), digest: digest, inspections: m.inspections}
}

// eventsOf returns the events that the state stores for each [Feed], without copying them.
func (r *registry) eventsOf(state any) (all []schema.FeedEvents) {
	for _, f := range r.feeds {
		all = append(all, schema.FeedEvents{Feed: f.name, Log: *f.log(state)})
	}
	return all
}

// saver is the fsm.Saver of a typed state machine. It writes a header, the idempotency keys, and then the state.
type saver struct {
	head  wire.SnapshotHead
	keys  keytable.Saved
	state fsm.Saver
	disk  *btree.Disk // nil for a state in memory

	others schema.Others
	// events holds the state's outgoing events. Save checks that members with older programs can decode them.
	events []schema.FeedEvents
	digest bool
	// found is an unfinished search for data that this snapshot would lose, or nil. Save finishes it, and records the
	// warnings.
	found       *pack.Inspection
	inspections *inspections
}

func (s *saver) Save(ctx context.Context, w fsm.SnapshotWriter) (err error) {
	failure := s.disk.Guard(func() { err = s.save(ctx, w) })
	return cmp.Or(failure, err)
}

func (s *saver) save(ctx context.Context, w fsm.SnapshotWriter) error {
	s.inspections.noteLosses(s.found)
	s.found = nil
	encoded, _ := s.state.(statetype.Encoded)
	if err := s.others.CheckSaved(ctx, encoded.Draft, s.events, s.digest); err != nil {
		return cmp.Or(ctx.Err(), err)
	}
	head := bufio.NewWriter(w)
	// Ignore the error here, because head.Flush returns it below.
	_, _ = head.Write(s.head.Encode())
	s.keys.Write(head)
	if err := head.Flush(); err != nil {
		return err
	}
	return s.state.Save(ctx, w)
}

func (s *saver) Release() { s.state.Release() }

// Losses lets the member log the findings of Save; see bridge.Machine.Losses.
func (s *saver) Losses() []string { return s.inspections.Losses() }
