package routecalls

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/jraft-go/jraft/internal/callerr"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file makes the commands that a request sends with SubmitWait a prefix. Their caller can't stop at a failure, which it learns of
// too late. The next command would then take the failed one's position, and every retry of the request would find another command there.
//
// Rule: after a command has failed for a passing cause, SubmitWait refuses other commands, until the route repeats that command, or
// has used its position with another call. A command that no retry could apply leaves no gap, because each attempt skips it.

var errBehindGap = errors.New("the command was not sent, because an earlier one with the key of its request has failed, and a " +
	"retry of the request must find the commands in their order. To go on after a failure, pass each a scope with service.Once or service.Key")

type commandHash [sha256.Size]byte

// gap is a command that has failed, and the position that it would have had.
type gap struct {
	command  commandHash
	position int
	cause    error
}

// awaitTurnInOrder is [Request.AwaitTurn] for a command of SubmitWait. The caller must call [Turn.noteGap] before [Turn.End].
func (r *Request) awaitTurnInOrder(ctx context.Context, to Target, cmd []byte) (Turn, error) {
	turn, err := r.AwaitTurn(ctx, to)
	turn.command = sha256.Sum256(cmd)
	table := to.KeyTable()
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.sequenceOf(table)
	isBehindGap := s.gap != nil && s.position <= s.gap.position
	switch {
	case err != nil && !isBehindGap:
		// Another command has had the turn, and may still have it.
		s.gap = &gap{turn.command, s.position, callerr.CauseOf(err)}
		if s.isBusy {
			s.gap.position++
		}
	case err != nil:
	case isBehindGap && s.gap.command != turn.command:
		s.passTurn()
		err = &raft.Error{Op: "apply", Outcome: raft.NotAppended, Err: fmt.Errorf("%w. The failure was: %w", errBehindGap, s.gap.cause)}
	default:
		s.gap = nil
	}
	return turn, err
}

// noteGap records the failure of a command of SubmitWait, which may be nil. It replaces a later gap, because the route must go back to this one.
func (t *Turn) noteGap(failure error) {
	if usesPosition(failure) || !isPassing(failure) {
		return
	}
	t.request.mu.Lock()
	defer t.request.mu.Unlock()
	t.sequence.gap = &gap{t.command, t.sequence.position, callerr.CauseOf(failure)}
}

// isPassing reports whether a retry of the request may apply a command that has failed with err.
func isPassing(err error) bool {
	if _, isCall := errors.AsType[*raft.Error](err); !isCall {
		return errors.Is(err, raft.ErrBusy) // of the refusals by package typed, only that of a full table passes
	}
	for _, lasting := range []error{callerr.ErrFinal, raft.ErrTooLarge, message.ErrFailsTrial, raft.ErrKeyReused, raft.ErrKeyExpired} {
		if errors.Is(err, lasting) {
			return false
		}
	}
	return true
}
