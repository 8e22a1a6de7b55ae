package replica

import (
	"context"
	"errors"
	"time"

	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/internal/message"
)

// This file hashes one state several times. If the program's Digest is not stable, a single hash would make a sound member
// seem to have diverged, and that member would refuse calls.

// Every state gets two runs. A small state gets more, because a small Go map iterates in the same order seven times out of eight.
// All runs must capture the state before the next entry is applied, so commands wait for the further ones. These limits end
// that wait.
const (
	maxDigestRuns     = 100
	maxRepeatedBytes  = 1 << 20
	maxDigestRunsWait = 10 * time.Millisecond
)

var errUnstableDigest = errors.New("the method Digest gives different bytes for one state: write maps in the order of their keys, " +
	"and don't use encoding/gob; see fsm.Digester")

// digestRun is one call of Digest, and the hashing of its Saver. The other fields are valid once done is closed.
type digestRun struct {
	done chan struct{}
	sum  message.Sum
	size int64
	err  error
}

// runDigest captures the state, and hashes it in the background.
func (r *Replica) runDigest(ctx context.Context, pin apply.PinDigest) *digestRun {
	run := &digestRun{done: make(chan struct{})}
	state, err := pin()
	if err != nil {
		run.err = err
		close(run.done)
		return run
	}
	r.verifier.running.Go(func() {
		defer close(run.done)
		defer r.Catch("digest of the state machine")
		run.sum, run.size, run.err = apply.Sum(ctx, state)
	})
	return run
}

// runDigests begins all runs for the present state. At most two of them are under way at once.
func (r *Replica) runDigests(ctx context.Context, pin apply.PinDigest) []*digestRun {
	runs := []*digestRun{r.runDigest(ctx, pin)}
	if r.opts.Typed != nil && r.opts.Typed.HasStableDigest() {
		return runs
	}
	deadline := time.NewTimer(maxDigestRunsWait)
	defer deadline.Stop()
	for len(runs) < maxDigestRuns {
		last := runs[len(runs)-1]
		select {
		case <-last.done:
		case <-deadline.C:
			if len(runs) == 1 {
				return append(runs, r.runDigest(ctx, pin))
			}
			return runs
		}
		isEnough := len(runs) >= 2 && int64(len(runs))*last.size >= maxRepeatedBytes
		if isEnough || last.err != nil || last.sum != runs[0].sum || ctx.Err() != nil {
			break
		}
		runs = append(runs, r.runDigest(ctx, pin))
	}
	return runs
}

// awaitDigests waits for the runs, and returns the sum that all of them have found. It ignores a later run that has failed,
// because a Digest may allow only one Saver at a time, as if it names a checkpoint after the applied index.
func awaitDigests(runs []*digestRun) (message.Sum, error) {
	for _, run := range runs {
		<-run.done
	}
	if runs[0].err != nil {
		return message.Sum{}, runs[0].err
	}
	for _, run := range runs {
		if run.err == nil && run.sum != runs[0].sum {
			return message.Sum{}, errUnstableDigest
		}
	}
	return runs[0].sum, nil
}
