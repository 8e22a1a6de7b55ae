package snapshotter

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"time"

	"golang.org/x/time/rate"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

const (
	defaultVerifyEvery = 24 * time.Hour
	// verifyBytesPerSecond limits the speed of verification if the policy sets no fixed rate.
	verifyBytesPerSecond = 16 << 20
)

// runVerifier periodically reads the newest snapshot, to detect damage while the member can still repair it by taking
// another snapshot. If the damage were found only at a restart, the member would have to install the leader's snapshot,
// and a single-member group would have lost its state.
func (s *Snapshotter) runVerifier() {
	slot := claim{budget: &s.o.Shared.verifications}
	defer slot.release()
	if slot.hold(s.life, untilReleased) != nil {
		return
	}
	if err := s.verify(); err != nil && s.life.Err() == nil {
		s.log.Warn("raft: verifying the newest snapshot failed, will retry", "error", err,
			"after", s.o.VerifyEvery)
	}
	s.o.Shared.alarms.set(&s.verifier, s.o.VerifyEvery)
}

// firstVerification returns the delay before the snapshot is first checked for damage. It is random, between half of
// VerifyEvery and all of it, so that members that start together don't all check at once.
func (s *Snapshotter) firstVerification() time.Duration {
	return s.o.VerifyEvery - time.Duration(s.o.Seed%uint64(s.o.VerifyEvery/2+1))
}

// verify reads the newest snapshot slowly, and schedules a new snapshot if it is damaged.
func (s *Snapshotter) verify() (err error) {
	newest, ok := s.o.Store.Newest()
	if !ok {
		return nil
	}
	r, err := s.o.Store.Open(newest.Last)
	if err == nil {
		err = errors.Join(s.readSlowly(r), r.Close())
	}
	if errors.Is(err, raft.ErrCorrupt) || errors.Is(err, fs.ErrNotExist) {
		s.log.Error("raft: the newest snapshot is damaged, taking another one; check the disk",
			"last", newest.Last.String(), "error", err)
		s.replaceDamaged()
		return nil
	}
	return err
}

// Verify reads a snapshot at full speed. If that reveals that the newest snapshot is damaged, it schedules a new one.
func (s *Snapshotter) Verify(last raft.LogID) error {
	err := s.o.Store.Verify(last)
	if err != nil {
		s.replaceDamaged()
	}
	return err
}

func (s *Snapshotter) readSlowly(r snapshot.Reader) error {
	limit := rate.Limit(cmp.Or(s.server.limit.fixedRate(), verifyBytesPerSecond))
	w := slowDiscard{s.life, rate.NewLimiter(limit, snapshot.MaxReplyBytes)}
	_, err := io.Copy(w, r)
	for _, name := range r.Files() {
		if err != nil {
			return err
		}
		var f io.ReadCloser
		if f, err = r.OpenFile(name); err == nil {
			_, err = io.Copy(w, f)
			err = errors.Join(err, f.Close())
		}
	}
	return err
}

// slowDiscard is like io.Discard, with a rate limit.
type slowDiscard struct {
	life  context.Context
	limit *rate.Limiter
}

// Write implements io.Writer. p never exceeds the limiter's burst size, because snapshots are copied at most one chunk
// at a time.
func (w slowDiscard) Write(p []byte) (int, error) { return len(p), w.limit.WaitN(w.life, len(p)) }
