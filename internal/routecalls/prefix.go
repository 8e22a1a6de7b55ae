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
// Rule: after a command has failed for a passing cause, SubmitWait sends only what continues the commands in the order in which it
// first got them. That lasts until the route has used the next position with another call. A command that no retry could apply
// leaves no gap, because each attempt skips it.
//
// SubmitWait can't tell a repeated command from a new one with equal bytes. So even a complete repetition does not close the gap.

var errBehindGap = errors.New("the command was not sent, because an earlier one with the key of its request has failed, and a " +
	"retry of the request must find the commands in their order. To go on after a failure, repeat the failed commands with Apply, " +
	"or pass each a scope with service.Once or service.Key")

type commandHash [sha256.Size]byte

// maxGapCommands bounds a gap to 2 MiB. A route can repeat no more commands than that with SubmitWait.
const maxGapCommands = 1 << 16

// gap begins with a command that has failed.
type gap struct {
	// commands has that command and all later ones, in their order. The first sent ones have been made up for.
	commands []commandHash
	sent     int
	// position is the position that the next of those commands would have had.
	position int
	// isSending is true while the next command has the turn.
	isSending bool
	cause     error
}

// add records a later command, and reports whether it equals the next one to send.
func (g *gap) add(command commandHash) (isNext bool) {
	if len(g.commands) < maxGapCommands {
		g.commands = append(g.commands, command)
	}
	return g.sent < len(g.commands) && g.commands[g.sent] == command
}

// openGap returns the gap that the commands of SubmitWait must not overtake, or nil.
func (s *sequence) openGap() *gap {
	if s.gap != nil && s.position > s.gap.position {
		s.gap = nil
	}
	return s.gap
}

// awaitTurnInOrder is [Request.AwaitTurn] for a command of SubmitWait. The caller must call [Turn.noteGap] before [Turn.End].
func (r *Request) awaitTurnInOrder(ctx context.Context, to Target, cmd []byte) (Turn, error) {
	turn, err := r.AwaitTurn(ctx, to)
	turn.command = sha256.Sum256(cmd)
	table := to.KeyTable()
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.sequenceOf(table)
	g := s.openGap()
	isNext := g != nil && g.add(turn.command)
	switch {
	case err != nil && g == nil:
		// Another command has had the turn, and may still have it.
		s.gap = &gap{commands: []commandHash{turn.command}, position: s.position, cause: callerr.CauseOf(err)}
		if s.isBusy {
			s.gap.position++
		}
	case err != nil || g == nil:
	case !isNext:
		s.passTurn()
		err = &raft.Error{Op: "apply", Outcome: raft.NotAppended, Err: fmt.Errorf("%w. The failure was: %w", errBehindGap, g.cause)}
	default:
		g.isSending = true
	}
	return turn, err
}

// noteGap records the failure of a command of SubmitWait, which may be nil.
func (t *Turn) noteGap(failure error) {
	t.request.mu.Lock()
	defer t.request.mu.Unlock()
	s, leavesGap := t.sequence, !usesPosition(failure) && isPassing(failure)
	switch g := s.openGap(); {
	case g != nil && g.isSending && leavesGap:
		g.isSending, g.cause = false, callerr.CauseOf(failure)
	case g != nil && g.isSending:
		g.isSending, g.sent, g.position = false, g.sent+1, s.position
		if usesPosition(failure) {
			g.position++
		}
	case leavesGap:
		s.gap = &gap{commands: []commandHash{t.command}, position: s.position, cause: callerr.CauseOf(failure)}
		if g != nil { // later commands have failed while they waited for this one
			s.gap.commands = append(s.gap.commands, g.commands...)
		}
	}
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
