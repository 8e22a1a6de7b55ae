package typed

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/calltime"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/btree"
	"github.com/jraft-go/jraft/typed/internal/pack"
)

// store holds a member's copy of the replicated state, and runs commands and queries on it.
type store struct {
	// version is the group's application version, from the last applied configuration; see [Since].
	version atomic.Uint64
	// others lists the members that run a version of the application with a different schema.
	others otherPrograms

	// zeros selects which zero-valued fields are left out of the state's hash, so that members on different releases
	// compute the same hash; see digestZeros.
	zeros pack.Zeros
	// localTimes makes types that wrap a time.Time decode in the local time zone. It is true while a voter may run
	// release 6 of this library, which decodes them that way; see followZones.
	localTimes bool

	mu    sync.RWMutex
	state any // points to a value of app.state.goType
	keys  keyStore
	// latest is the timestamp of the last applied command.
	latest time.Time
	// torn is true if a command has panicked, and may have left the state half updated.
	torn bool

	// disk holds the Maps, or is nil if they are in memory. It is set before the member starts. Everything that reads a
	// Map must run inside disk.Guard.
	disk *btree.Disk
	// closed is true once the store of the Maps is closed, so that no query may read them. Setting it requires mu.
	closed atomic.Bool
	// unwritable is why the last checkpoint could not encode the state, or nil.
	unwritable atomic.Pointer[error]
	// applied is the index of the last entry in the state. It and schedule belong to the applier's goroutine.
	applied  raft.Index
	schedule checkpointSchedule

	// running is the entry that is being applied, or whose command has panicked. Only the applier's goroutine uses it.
	running raft.Entry
	// runs counts the commands that were applied. It excludes those answered by the idempotency check, such as retries.
	runs uint64
	// savepoint saves the state before each [Atomic] command, so that the command can be rolled back.
	savepoint savepoint
	// notAtomic lists the members that run the application without the option [Atomic]. It is nil if there are none.
	notAtomic atomic.Pointer[[]raft.PeerID]
	// conflict is the reason why this program must not run commands under the last applied configuration, or nil; see
	// [schemas.checkOrderingsInForce].
	conflict atomic.Pointer[error]
	// duplicates lists the unique indexes that have duplicates. It is nil if there are none.
	duplicates atomic.Pointer[[]duplicateCount]

	// usesExpiry is true once a command with an [ExpiringKey] has been applied. It mirrors keys.usesExpiry, so that
	// [gate.Gate] can read it without locking mu.
	usesExpiry atomic.Bool

	pressure keyPressure
	comparer comparer
	meter    callMeter
	inspections
	// onQuery, if not nil, is called for each query. Package rafttest sets it through TypedOnQuery.
	onQuery func(name string, arg []byte)
	// onPanic, if not nil, is called for each panic that a trial logs. Package rafttest sets it through TypedOnPanic.
	onPanic func(cmd []byte, value string, stack []byte)

	// ended is true once the command that deletes the group has been applied. All calls then fail with errEnded.
	ended atomic.Bool
	// staged is true while a new group waits for a backup to be restored into it; see bridge.Machine.AwaitBackup.
	staged atomic.Bool

	actor
}

// unknownVersion is the application version assumed until the first configuration arrives. It enables every command
// (see [Since]), so that tests can call Apply without a Raft member.
const unknownVersion = math.MaxUint64

// Apply implements [fsm.StateMachine]. Raft members call ApplyBatch instead, because it can return an error.
func (m *store) Apply(e raft.Entry) any {
	var b fsm.Batch
	b.Reset([]raft.Entry{e})
	if err := m.ApplyBatch(&b); err != nil {
		panic(err)
	}
	return b.Result(0)
}

// ApplyBatch implements [fsm.BatchApplier]. A command that this program does not understand fails the member: other
// members may understand the command, so merely refusing it would let the states diverge.
func (m *store) ApplyBatch(b *fsm.Batch) (err error) {
	m.boundChanges()
	defer m.notify()
	m.mu.Lock()
	defer m.mu.Unlock()
	failure := m.disk.Guard(func() { err = m.applyAll(b) })
	return cmp.Or(failure, err)
}

func (m *store) applyAll(b *fsm.Batch) error {
	m.torn = true
	m.meter.beginBatch(len(b.Entries))
	changed := false
	m.app.state.setReadOnly(m.state, false)
	for i := range b.Entries {
		e := &b.Entries[i]
		m.applied = e.Index
		if m.ends(e) {
			b.SetResult(i, errEnded)
			continue
		}
		m.latest = e.Time
		if len(e.Data) == 0 {
			// An empty command is a no-op that callers use as a barrier.
			continue
		}
		m.running = *e
		reply, err := m.apply(e)
		m.running = raft.Entry{}
		if err != nil {
			return fmt.Errorf("typed: %w: this program can't apply entry %d: %w; the data is intact: "+
				"start this member with a release that can, and register new commands with typed.Since",
				raft.ErrFormat, e.Index, err)
		}
		b.SetResult(i, reply)
		changed = true
	}
	if changed {
		m.comparer.setChanged(true)
	}
	m.torn = false
	m.app.state.setReadOnly(m.state, true)
	m.keysChanged()
	m.noteDuplicates()
	m.inspectEarly(len(b.Entries))
	m.feedsChanged(m.state)
	return nil
}

func (m *store) apply(e *raft.Entry) (reply []byte, err error) {
	c, err := decodeEnvelope(e.Data)
	if err != nil {
		return nil, err
	}
	if string(c.name) == releaseName {
		m.setHeld(false)
	}
	return m.dispatch(e, &c, m.Held(), &m.keys, m.runCounted)
}

// dispatch decides whether an entry reaches the application's method, and if so, calls run. A trial passes its own
// copies of held and keys, so it makes exactly the decisions that applying the entry will make.
func (m *store) dispatch(
	e *raft.Entry, c *envelope, held bool, keys *keyStore, run func(*raft.Entry, *envelope) ([]byte, error),
) (reply []byte, err error) {
	if reply, ok := m.applyOwn(c, held); ok {
		return reply, nil
	}
	// Reject a command that needs a higher application version than the group has. The leader normally does so before
	// appending it, but raw bytes from [CommandOf.Encode] can bypass that check.
	if version := m.version.Load(); c.since > version {
		return textReply(replyEarly, "it needs version %d, and the group has %d", c.since, version), nil
	}
	now := e.Time.UnixMilli()
	keys.advance(c, now)
	if !c.keyed {
		return run(e, c)
	}
	record := keyRecord{c.key, c.fingerprint(), now}
	reply = keys.answer(c, record)
	if reply != nil {
		if reply[0] == replyReused {
			command := m.app.commands[string(c.name)]
			if earlier := command.inheritedReply(keys, c.key, c.arg); earlier != nil {
				return earlier, nil
			}
		}
		return reply, nil
	}
	if reply, err = run(e, c); err == nil && reply[0] != replyPanicked {
		keys.add(c, record, string(reply))
	}
	return reply, err
}

// run executes a committed command. A flag in the entry, not a local option, decides whether a failed command is rolled
// back, so that all members and replays reach the same state.
func (m *store) run(e *raft.Entry, c *envelope) ([]byte, error) {
	m.runs++
	if c.refusal != nil {
		// Return a copy of the error reply, because c.refusal points into the log entry's buffer.
		return bytes.Clone(c.refusal), nil
	}
	if !c.atomic {
		return m.call(e, c, false)
	}
	if impossible := m.app.state.rollback.impossible; impossible != nil {
		// This program is from before the application adopted [Atomic]. It rarely has anything to roll back, because a
		// command that fails its trial is not run again.
		reply, err := m.call(e, c, false)
		if err == nil && reply[0] == replyRefusal {
			return nil, fmt.Errorf("it is a failed command of a release with typed.Atomic, and %w", impossible)
		}
		return reply, err
	}
	m.savepoint.begin(&m.app.state.rollback, m.state)
	reply, err := m.call(e, c, m.isStandalone())
	if err != nil || reply[0] == replyRefusal {
		m.savepoint.rollBack()
	} else {
		m.savepoint.commit()
	}
	return reply, err
}

// isStandalone reports whether a test applies commands directly. No leader has tried such commands.
func (m *store) isStandalone() bool { return m.id == "" && m.version.Load() == unknownVersion }

// call runs the method of a command. If enforceUnique is set, a command that leaves a duplicate in a unique index is
// refused, and one that would make an index huge panics.
//
// Only a trial may set enforceUnique, and its refusal must be recorded in the entry. Members may declare different
// indexes, so they would diverge if each checked a committed entry for itself.
func (m *store) call(e *raft.Entry, c *envelope, enforceUnique bool) ([]byte, error) {
	command := m.app.commands[string(c.name)]
	switch conflict := m.conflict.Load(); {
	case conflict != nil:
		return nil, *conflict
	case command == nil:
		return nil, fmt.Errorf("there is no command %q", c.name)
	case c.ownCodec != (m.app.codec != nil):
		return nil, errOtherCodec
	}
	given := raft.Entry{Term: e.Term, Index: e.Index, Kind: e.Kind, Time: e.Time.UTC()}
	if enforceUnique {
		m.app.state.limitIndexSizes(m.state)
	}
	reply, err := command.run(m.state, given, c.arg, m.localTimes)
	if err != nil {
		return nil, fmt.Errorf("the argument of %q: %w", c.name, err)
	}
	m.app.state.makeMaps(m.state)
	if enforceUnique {
		m.app.state.limitIndexSizes(m.state)
	}
	if duplicate := m.app.state.settleIndexes(m.state); duplicate != nil && enforceUnique && reply[0] != replyRefusal {
		reply = command.refusalReply(duplicate)
	}
	m.noteAppends(m.state, command, e.Index)
	return reply, nil
}

func (m *store) registry() *registry { return m.app }

var errTorn = errors.New("its state machine has stopped in the middle of a command")

// view calls f with the read lock held. f must not change the state. view fails if the group is deleted, if a
// command has panicked, or if the disk has failed.
func (m *store) view(f func(state any)) error {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.Ended() {
		return errEnded
	}
	err := m.disk.Err()
	switch {
	case err != nil:
	case m.closed.Load():
		return raft.ErrStopped
	case m.torn:
		err = errTorn
	default:
		err = m.disk.Guard(func() { f(m.state) })
	}
	if err != nil {
		return fmt.Errorf("%w: %w", raft.ErrFailed, err)
	}
	return nil
}

func (m *store) query(q *method, arg []byte) (reply []byte, ran calltime.Span, err error) {
	var e raft.Entry
	if q.timed {
		e.Time = m.now()
	}
	torn := m.view(func(s any) {
		if q.timed && e.Time.Before(m.latest) {
			e.Time = m.latest.UTC()
		}
		if m.onQuery != nil {
			m.onQuery(q.name, arg)
		}
		reply, ran, err = m.runQuery(q, s, e, arg)
	})
	return reply, ran, cmp.Or(torn, err)
}
