package snapshotter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// restoreChunkBytes is the size of the chunks in which a backup is sent through the log.
const restoreChunkBytes = 512 << 10

// slowPadding is the number of no-op entries after which a restore warns that the log does not skip ahead to the
// backup's index, if as many are still missing.
const slowPadding = 200_000

// sendLogInterval is the time between two lines about a backup that is being sent.
const sendLogInterval = 5 * time.Second

// Propose submits one log entry of a backup restore, without blocking. It calls done once, with the entry's index and
// result, or with a [*raft.Error]. It does not retain data.
type Propose func(data []byte, done func(at raft.Index, result any, err error))

// Restore replaces the state of the whole group with the backup in r. It first verifies the backup and test-restores it
// on this member, so that a damaged or unreadable backup changes nothing. Then it replicates the backup through the log
// in chunks.
//
// If it fails with the outcome [raft.NotAppended], all members have kept their state.
func (s *Snapshotter) Restore(ctx context.Context, r io.Reader) (outcome raft.Outcome, err error) {
	chunk := min(restoreChunkBytes, s.o.MaxCommandBytes-message.RestoreHead)
	if chunk <= 0 {
		return raft.NotAppended, fmt.Errorf("%w: a restore needs commands of more than %d bytes, and "+
			"MaxCommandBytes is %d", raft.ErrTooLarge, message.RestoreHead, s.o.MaxCommandBytes)
	}
	backup, err := s.o.Store.Stage()
	if err != nil {
		return raft.NotAppended, err
	}
	call, cancel := context.WithCancel(s.life)
	c := &candidate{ctx: call, backup: backup, inUse: make(chan struct{}, 1)}
	defer s.discard(c)
	defer cancel()
	b := &sender{snapshotter: s, candidate: c, backup: backup, chunkBytes: chunk}
	if err := b.read(ctx, r); err != nil {
		return raft.NotAppended, err
	}
	if p, ok := backup.(paceable); ok {
		p.Pace(func(int) error { return b.stopCause(ctx) })
	}
	if err := backup.Verify(); err != nil {
		return raft.NotAppended, err
	}
	if admit := s.o.AdmitRestore; admit != nil {
		if err := admit(ctx, b.size); err != nil {
			return raft.NotAppended, err
		}
	}
	log := s.log.With("last", backup.Meta().Last.String(), "bytes", b.size)
	log.Info("raft: restoring a backup")
	restore := member.NewRestore(rand.Uint64(), backup.Meta().Last.Index, b.size, b.sum, chunk)
	s.trials.add(restore.TrialID(), c)
	defer s.trials.remove(restore.TrialID())
	if outcome, err = b.run(ctx, restore); err != nil {
		s.abandon(restore.Pending())
		log.Warn("raft: restoring a backup failed", "outcome", outcome.String(), "error", err)
		return outcome, apply.ForCaller(err)
	}
	log.Info("raft: restored a backup")
	return raft.Committed, nil
}

// PadLog extends the group's log as a restore does, from an index that is committed up to last. It changes no state.
func (s *Snapshotter) PadLog(ctx context.Context, committed, last raft.Index) error {
	if committed >= last {
		return nil
	}
	_, err := (&sender{snapshotter: s}).run(ctx, member.NewPadding(rand.Uint64(), committed, last))
	return err
}

// abandon proposes an entry that aborts a backup restore, so that members discard its chunks. It need not retry: any
// member whose snapshots are blocked by the unfinished restore proposes the abort again. See [member.SaveSchedule.End].
func (s *Snapshotter) abandon(id uint64) {
	end := message.RestoreChunk{ID: id, Abandon: true}
	s.o.Propose(end.Encode(), func(raft.Index, any, error) {})
}

// sender replicates one backup as a series of log entries.
type sender struct {
	snapshotter *Snapshotter
	candidate   *candidate
	backup      snapshot.Staged
	size        int64
	sum         uint32
	chunkBytes  int
	// entry is the buffer for the data of the entry that is being proposed.
	entry []byte
	// skipRequests counts the committed no-op entries that have asked the leader to skip ahead.
	skipRequests int
}

// read copies the backup from r to disk, so that all of it can be verified before any of it is replicated.
func (b *sender) read(ctx context.Context, r io.Reader) (err error) {
	sum := raft.NewChecksum()
	r = io.TeeReader(r, backupWriter{ctx, b.snapshotter.life, sum})
	if to, ok := b.backup.(receiver); ok {
		b.size, err = to.Receive(r)
	} else {
		b.size, err = io.CopyBuffer(b.backup, r, make([]byte, b.chunkBytes))
	}
	if err = cmp.Or(b.stopCause(ctx), err); err != nil {
		return fmt.Errorf("read the backup: %w", err)
	}
	b.sum = sum.Sum32()
	return nil
}

// receiver is optionally implemented by a [snapshot.Staged]. Unlike io.Copy, Receive knows the backup format, and
// rejects an invalid file right after its header.
type receiver interface {
	Receive(r io.Reader) (int64, error)
}

// stopCause returns an error if the restore must stop, because the caller's context has ended or the member has
// stopped.
func (b *sender) stopCause(ctx context.Context) error {
	return errors.Join(context.Cause(b.snapshotter.life), ctx.Err())
}

type chunkOutcome struct {
	number uint32
	at     raft.Index
	result any
	err    error
}

// run replicates a backup through the log, and waits for the outcome. The [member.Restore] decides which entries to
// propose and retry.
func (b *sender) run(ctx context.Context, r *member.Restore) (raft.Outcome, error) {
	now, life := b.snapshotter.o.Now, b.snapshotter.life
	outcomes := make(chan chunkOutcome, member.RestoreWindow+member.PaddingWindow)
	timer := time.NewTimer(0)
	defer timer.Stop()
	// refused is the latest error from proposing a chunk of the backup. It is added to a timeout error as a likely
	// cause.
	var refused error
	loggedAt := now()
	for {
		for {
			p, ok := r.Next(now())
			if !ok {
				break
			}
			if err := b.propose(&p, outcomes); err != nil {
				r.End(err)
			}
		}
		if outcome, err, over := r.Outcome(); over {
			return outcome, err
		}
		if at, ok := r.Deadline(); ok {
			timer.Reset(at - now())
		}
		select {
		case o := <-outcomes:
			if v, ok := o.result.(*apply.Verdict); ok && v.Finish != nil {
				b.snapshotter.finishCheck(b.candidate, v, func(final *apply.Verdict) {
					o.result = final
					outcomes <- o
				})
				continue
			}
			if e, ok := errors.AsType[*raft.Error](o.err); ok {
				// Keep only the cause. The outcome in e describes this one chunk, and not the whole restore.
				refused = e.Err
			}
			r.Settled(now(), o.number, o.at, o.result, o.err)
			if o.number == message.RestoreSkip && o.err == nil {
				b.countSkipRequest(r.Missing())
				b.admitPadding(ctx, r)
			}
			sent := int64(r.Staged()) * int64(b.chunkBytes)
			if sent > 0 && sent < b.size && now()-loggedAt >= sendLogInterval {
				b.snapshotter.log.Info("raft: sending a backup through the log", "sent", sent, "bytes", b.size)
				loggedAt = now()
			}
		case <-timer.C:
		case <-ctx.Done():
			cause := b.stopCause(ctx)
			if refused != nil {
				cause = fmt.Errorf("%w; a chunk last failed with: %v", cause, refused)
			}
			if n := r.Missing(); n > 0 && b.skipRequests > 0 {
				cause = fmt.Errorf("%w; the log still lacks %d entries up to the backup's index, and %s", cause, n, noSkip)
			}
			r.End(cause)
		case <-life.Done():
			r.End(b.stopCause(ctx))
		}
	}
}

// noSkip explains why a restore pads the log entry by entry.
const noSkip = "the leader has not skipped them yet. A majority must save the " +
	"present state. A witness needs exactly two full voters, both running. If that can't be met, import the backup as a new group"

// countSkipRequest logs a warning once if the leader keeps ignoring the requests to skip ahead.
func (b *sender) countSkipRequest(missing raft.Index) {
	b.skipRequests++
	if b.skipRequests == slowPadding && missing > slowPadding {
		b.snapshotter.log.Warn("raft: the restore appends an entry for each index up to the backup's, because "+noSkip,
			"entries", uint64(missing))
	}
}

// admitPadding ends r if Options.AdmitPadding refuses the entries that are still missing. If ctx ends meanwhile,
// [sender.run] reports that.
func (b *sender) admitPadding(ctx context.Context, r *member.Restore) {
	admit := b.snapshotter.o.AdmitPadding
	if _, _, over := r.Outcome(); over || admit == nil {
		return
	}
	if err := admit(ctx, r.Missing()); err != nil && ctx.Err() == nil {
		r.End(err)
	}
}

func (b *sender) propose(p *member.RestoreProposal, outcomes chan<- chunkOutcome) error {
	// A chunk's data follows its head, so encode only the head, and read the data into its place.
	b.entry = slices.Grow(append(b.entry[:0], p.Chunk.Encode()...), p.Length)[:message.RestoreHead+p.Length]
	// The local state machine also reads b.backup, to validate it. There is no race, because the proposals of that
	// phase have Length 0 and read nothing here.
	from := io.NewSectionReader(b.backup, p.Offset, int64(p.Length))
	if _, err := io.ReadFull(from, b.entry[message.RestoreHead:]); err != nil {
		return fmt.Errorf("read the local copy of the backup: %w", err)
	}
	number := p.Chunk.Number
	b.snapshotter.o.Propose(b.entry, func(at raft.Index, result any, err error) {
		outcomes <- chunkOutcome{number, at, result, err}
	})
	return nil
}

// Stage creates temporary storage in which a backup is reassembled from log entries. Reads from it fail once the member
// stops.
func (s *Snapshotter) Stage() (apply.Staged, error) {
	backup, err := s.o.Store.Stage()
	if err != nil {
		return nil, err
	}
	return s.forApplier(backup), nil
}

// viewable is a [snapshot.Staged] whose complete file can also serve as the copy that is reassembled from log entries.
type viewable interface {
	View() snapshot.Staged
}

// StageSent implements [apply.Applier].StageSent. The chunks in the log are read from the sender's copy, and the last one
// has the checksum of the backup as it was received. So if that copy is damaged before a chunk is read from it, all members
// reject the backup. If it is damaged later, this member stops, as it does after damage to any staged backup.
func (s *Snapshotter) StageSent(id uint64) apply.Staged {
	view := s.trials.view(member.TrialID(id))
	if view == nil {
		return nil
	}
	return s.forApplier(view)
}

// forApplier wraps a staged backup, so that reading it counts as progress, and fails once the member stops.
func (s *Snapshotter) forApplier(backup snapshot.Staged) apply.Staged {
	p, ok := backup.(paceable)
	if !ok {
		return staged{backup, loadCounter{s.life, s.o.Loaded}}
	}
	life, cancel := context.WithCancel(s.life)
	counter := loadCounter{life, s.o.Loaded}
	p.Pace(counter.add)
	return preloadable{staged{backup, counter}, cancel}
}

// preloadable is a staged backup of package snapshot, which the applier may load in the background. Other stores don't
// promise that a backup can be read twice.
type preloadable struct {
	staged
	cancel context.CancelFunc
}

// Interrupt makes all reads fail from now on.
func (p preloadable) Interrupt() { p.cancel() }

// Close implements io.Closer.
func (p preloadable) Close() error {
	p.cancel()
	return p.staged.Close()
}

// loadCounter counts the bytes that are verified while the state machine waits, so that it does not seem stalled. It
// fails once its context has ended.
type loadCounter struct {
	life  context.Context
	bytes *atomic.Int64
}

func (c loadCounter) add(bytes int) error {
	c.bytes.Add(int64(bytes))
	return context.Cause(c.life)
}

// Write implements io.Writer.
func (c loadCounter) Write(p []byte) (int, error) { return len(p), c.add(len(p)) }

type staged struct {
	snapshot.Staged
	counter loadCounter
}

// ReadAt implements io.ReaderAt.
func (s staged) ReadAt(p []byte, at int64) (int, error) {
	if err := s.counter.add(len(p)); err != nil {
		return 0, err
	}
	return s.Staged.ReadAt(p, at)
}

// Read implements io.Reader.
func (s staged) Read(p []byte) (int, error) { return stoppable{s.Staged, s.counter.life}.Read(p) }

// OpenFile implements fsm.SnapshotReader.
func (s staged) OpenFile(name string) (io.ReadCloser, error) {
	return stoppable{s.Staged, s.counter.life}.OpenFile(name)
}
