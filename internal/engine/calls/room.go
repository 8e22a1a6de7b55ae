package calls

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"time"

	"github.com/jraft-go/jraft/internal/calltime"
	"github.com/jraft-go/jraft/internal/engine/admission"
	"github.com/jraft-go/jraft/raft"
)

// This file lets a call of Apply wait while too many commands are pending. The call waits in its caller's goroutine, and the
// member keeps no copy of its command, so nothing of it remains when the caller leaves.
//
// The calls retry in random order. In the order of arrival, a lasting overload would admit each call only when its time is nearly over.

// maxAwaitingRoom limits the waiting calls. Beyond it, a command without a key or a session is refused at once. It is below
// maxPendingReads, because each waiting call counts as a read.
const maxAwaitingRoom = admission.MaxPendingCommands

// lacksRoom reports whether an attempt has failed at a limit on pending commands. The other causes of [raft.ErrBusy] wrap it.
func lacksRoom(err error) bool {
	return errors.Unwrap(err) == raft.ErrBusy && raft.OutcomeOf(err) == raft.NotAppended
}

// awaitRoomForRetry returns nil when a command that lacked room should be proposed again, or else the cause of its failure.
// plain is set if the command has neither a key nor a session.
func (p *Proposer) awaitRoomForRetry(ctx context.Context, a *attempt, timed *calltime.Call, plain bool) error {
	waiting := p.awaitingRoom.Add(1)
	defer p.awaitingRoom.Add(-1)
	pause := ctx
	if plain {
		call := admission.Call{Begun: timed.Begun, Deadline: p.deadlineOf(ctx)}
		if call.Deadline == 0 || waiting > maxAwaitingRoom {
			return raft.ErrBusy
		}
		// Give up while a refusal is still possible. The caller could not resolve an unknown outcome.
		now := p.env.Now()
		var cancel context.CancelFunc
		until := call.RetryBy(p.admissionFacts(now), time.Duration(p.latencyWhileFull.Load()))
		pause, cancel = context.WithTimeout(ctx, until-now)
		defer cancel()
	}
	timed.Retry(calltime.Busy)
	// Each applied entry makes room for about one command, and wakes about one call.
	p.awaitProgress(pause, a.applied, raft.Index(waiting))
	if err := cmp.Or(ctx.Err(), context.Cause(p.env.Life())); err != nil {
		return fmt.Errorf("%w: %w", raft.ErrBusy, err)
	}
	if pause.Err() != nil {
		return raft.ErrBusy
	}
	return nil
}

// awaitProgress waits until a random number of entries, up to spread, has been applied after the given index, so that rejected callers
// don't all retry at once. It waits for a heartbeat interval at most, because there may be room again even if nothing is applied here.
func (p *Proposer) awaitProgress(ctx context.Context, applied, spread raft.Index) {
	pause, cancel := context.WithTimeout(ctx, p.env.HeartbeatInterval())
	defer cancel()
	if _, err := p.reader.awaitApplied(pause, applied+1+mathrand.N(spread), Stale, nil); errors.Is(err, raft.ErrBusy) {
		<-pause.Done()
	}
}
