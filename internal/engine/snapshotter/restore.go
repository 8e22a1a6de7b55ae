package snapshotter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"time"

	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// restoreChunkBytes is the size of the chunks in which a backup is sent through the log.
const restoreChunkBytes = 512 << 10

// slowPadding is the number of padding entries above which padding the log takes more than a few seconds.
const slowPadding = 1_000_000

// Propose proposes an entry of a restore, without blocking. It calls done once, with the entry's
// index and result, or a [*raft.Error].
type Propose func(data []byte, done func(at raft.Index, result any, err error))

// Restore replaces the state of the whole group with the backup in r. It first verifies the backup and restores it as a
// trial, so that a damaged or unreadable backup changes nothing. Then it sends the backup through the log in chunks.
//
// An error comes with the outcome: with [raft.NotAppended] all members keep their state.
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
	c := &candidate{ctx: call, backup: backup}
	defer s.discard(c)
	defer cancel()
	b := &sender{snapshotter: s, backup: backup, buffer: make([]byte, chunk)}
	if err := b.read(ctx, r); err != nil {
		return raft.NotAppended, err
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
	last := backup.Meta().Last.Index
	if gap := last - min(last, s.o.Applied()); gap > slowPadding {
		log.Warn("raft: the backup is far ahead of the log, which is first padded up to its index. To "+
			"avoid that, import the backup, or bootstrap the group with Options.FirstIndex",
			"entries", uint64(gap))
	}
	restore := member.NewRestore(rand.Uint64(), last, b.size, b.sum, chunk)
	s.trials.add(restore.TrialID(), c)
	defer s.trials.remove(restore.TrialID())
	if outcome, err = b.run(ctx, restore); err != nil {
		s.abandon(restore.Pending())
		log.Warn("raft: restoring a backup failed", "outcome", outcome.String(), "error", err)
		return outcome, err
	}
	log.Info("raft: restored a backup")
	return raft.Committed, nil
}

// abandon proposes an entry that makes members discard the chunks that they have staged for a restore. If the proposal
// is lost, the next member that wants to take a snapshot repeats it; see [member.SaveSchedule.End].
func (s *Snapshotter) abandon(id uint64) {
	end := message.RestoreChunk{ID: id, Abandon: true}
	s.o.Propose(end.Encode(), func(raft.Index, any, error) {})
}

// sender sends one backup through the log.
type sender struct {
	snapshotter *Snapshotter
	backup      snapshot.Staged
	size        int64
	sum         uint32
	buffer      []byte
}

// read copies the backup to disk, because the whole backup has to be verified before the first chunk is sent.
func (b *sender) read(ctx context.Context, r io.Reader) (err error) {
	sum := raft.NewChecksum()
	r = io.TeeReader(r, backupWriter{ctx, b.snapshotter.life, sum})
	if to, ok := b.backup.(receiver); ok {
		b.size, err = to.Receive(r)
	} else {
		b.size, err = io.CopyBuffer(b.backup, r, b.buffer)
	}
	if err = cmp.Or(b.stopCause(ctx), err); err != nil {
		return fmt.Errorf("read the backup: %w", err)
	}
	b.sum = sum.Sum32()
	return nil
}

// receiver is a [snapshot.Staged] that rejects a wrong file as soon as it has read the header. Only a store knows the
// format of its backups.
type receiver interface {
	Receive(r io.Reader) (int64, error)
}

// stopCause returns an error if the restore must stop, because the caller's context has ended or the member has
// stopped.
func (b *sender) stopCause(ctx context.Context) error {
	return errors.Join(context.Cause(b.snapshotter.life), ctx.Err())
}

// chunkOutcome is the outcome of proposing one chunk.
type chunkOutcome struct {
	number uint32
	at     raft.Index
	result any
	err    error
}

// run executes the steps of a [member.Restore].
func (b *sender) run(ctx context.Context, r *member.Restore) (raft.Outcome, error) {
	now, life := b.snapshotter.o.Now, b.snapshotter.life
	outcomes := make(chan chunkOutcome, member.RestoreWindow+member.PaddingWindow)
	timer := time.NewTimer(0)
	defer timer.Stop()
	var refused error // the latest error of a chunk, which may explain why the caller times out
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
			if e, ok := errors.AsType[*raft.Error](o.err); ok {
				refused = e.Err // only the cause, because the chunk's outcome is not that of the restore
			}
			r.Settled(now(), o.number, o.at, o.result, o.err)
		case <-timer.C:
		case <-ctx.Done():
			cause := b.stopCause(ctx)
			if refused != nil {
				cause = fmt.Errorf("%w; a chunk last failed with: %v", cause, refused)
			}
			r.End(cause)
		case <-life.Done():
			r.End(b.stopCause(ctx))
		}
	}
}

func (b *sender) propose(p *member.RestoreProposal, outcomes chan<- chunkOutcome) error {
	p.Chunk.Data = b.buffer[:p.Length]
	// The entries of a trial restore have no data. For them this reads nothing, and so can't race with the trial, which
	// may be reading the backup.
	from := io.NewSectionReader(b.backup, p.Offset, int64(p.Length))
	if _, err := io.ReadFull(from, p.Chunk.Data); err != nil {
		return fmt.Errorf("read the local copy of the backup: %w", err)
	}
	number := p.Chunk.Number
	b.snapshotter.o.Propose(p.Chunk.Encode(), func(at raft.Index, result any, err error) {
		outcomes <- chunkOutcome{number, at, result, err}
	})
	return nil
}

// Stage creates temporary storage for a backup that arrives through the log. Reading from it fails once the member
// stops.
func (s *Snapshotter) Stage() (apply.Staged, error) {
	backup, err := s.o.Store.Stage()
	if err != nil {
		return nil, err
	}
	return staged{backup, s.life}, nil
}

type staged struct {
	snapshot.Staged
	life context.Context
}

// Read implements io.Reader.
func (s staged) Read(p []byte) (int, error) { return stoppable{s.Staged, s.life}.Read(p) }

// OpenFile implements fsm.SnapshotReader.
func (s staged) OpenFile(name string) (io.ReadCloser, error) {
	return stoppable{s.Staged, s.life}.OpenFile(name)
}
