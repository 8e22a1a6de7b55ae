package typed

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
)

var (
	// ErrRefused matches every error that a command or query has returned itself, and no failure of the group. Such an
	// error has the text that the method gave it, and wraps the sentinels declared with [Errors]. The command has run,
	// so raft.OutcomeOf says raft.Committed.
	ErrRefused = errors.New("refused by the application")
	// ErrKeyReused means that the [Key] was already used for a different command or argument. This call has applied
	// nothing. Still, don't repeat it with a new key: an earlier release of the application may have applied the same
	// request as a different command or argument. See [Replaces].
	ErrKeyReused = errors.New("the key was used for another command or argument, which has run")
)

// A reply is the encoded outcome of a command or a query. It is a byte string, so that the first call and a retry get
// equal results, which share no memory with the state. Its first byte is one of these kinds, and the comment on each
// kind says what follows that byte. The numbers are part of the format of snapshots.
const (
	// replyResult means that the method has succeeded. The encoded result follows.
	replyResult = 0
	// replyRefusal means that the method has returned an error. The error's text follows, and then the texts of the
	// sentinel errors that it wraps, each with a length prefix.
	replyRefusal = 1
	// replyLost means that the method has run, but its result is unavailable. The reason follows as text.
	replyLost   = 2
	replyReused = 3
	// replyFull means that there is no room for another idempotency key. The details follow as text.
	replyFull = 4
	// replyEarly means that the command needs a higher version than the group has. The details follow as text.
	replyEarly = 5
	// replyPanicked means that the command panicked in the dry run before its proposal. The panic's value follows as
	// text.
	replyPanicked = 6

	// replyExpired means that the idempotency key has expired. The entry's time follows, in Unix milliseconds.
	replyExpired     = 8
	replyNeedsExpiry = 9
)

// beforeWait precedes the retry delay at the end of the reply that says that the table of idempotency keys is full. The
// delay is sent as readable text, because earlier releases show the whole reply to the user.
const beforeWait = " retry in "

func textReply(kind byte, format string, args ...any) []byte {
	return fmt.Appendf([]byte{kind}, format, args...)
}

func resultReply(results coder, result any) []byte {
	reply, err := results.appendWhole(append(make([]byte, 0, 48), replyResult), result)
	if err != nil {
		return textReply(replyLost, "it can't be encoded: %v", err)
	}
	return reply
}

func (m *method) refusalReply(err error) []byte {
	reply := appendBytes([]byte{replyRefusal}, err.Error())
	for _, text := range slices.Sorted(maps.Keys(m.errors)) {
		if errors.Is(err, m.errors[text]) {
			reply = appendBytes(reply, text)
		}
	}
	return reply
}

// operation holds the parts of a [raft.Error] that differ between commands and queries.
type operation struct {
	name string
	done raft.Outcome // the outcome to report if the method has run
}

var applying, querying = operation{"apply", raft.Committed}, operation{"query", raft.NotAppended}

func (op operation) fail(m *method, o raft.Outcome, format string, args ...any) error {
	return &raft.Error{Op: op.name, Outcome: o, Err: finalError{m.name, fmt.Errorf(format, args...)}}
}

// finalError is an error that this package has detected itself, so a retry would fail in the same way.
type finalError struct {
	method string
	cause  error
}

func (e finalError) Error() string { return fmt.Sprintf("%q: %v", e.method, e.cause) }
func (e finalError) Unwrap() error { return e.cause }

// Is makes the error match [bridge.ErrFinal], which tells callers not to retry. It does not match if the cause is
// specific to the member, such as overload, because a retry elsewhere or later may then succeed.
func (e finalError) Is(target error) bool {
	return target == bridge.ErrFinal &&
		!slices.ContainsFunc(memberConditions, func(condition error) bool { return errors.Is(e.cause, condition) })
}

// memberConditions are the errors that depend on the member that was asked. They mean that it is a witness, has no
// capacity, is not upgraded yet, or no longer runs.
var memberConditions = []error{raft.ErrNotLeader, raft.ErrBusy, raft.ErrVersion, raft.ErrStopped, raft.ErrFailed}

// decodeReply stores the result of a reply in the value that result points to, or returns the error that the reply means.
func decodeReply(op operation, m *method, results coder, reply []byte, result any) error {
	if len(reply) == 0 {
		return op.fail(m, raft.Unknown, "the state machine is not one of package typed")
	}
	switch kind, rest := reply[0], reply[1:]; kind {
	case replyResult:
		if err := results.decodeResult(rest, result); err != nil {
			return op.fail(m, op.done, "%w: the result can't be decoded: %w", raft.ErrFormat, err)
		}
		return nil
	case replyRefusal:
		r := fields{rest: rest}
		refused := &refusal{op: op, text: string(r.bytes())}
		for len(r.rest) > 0 {
			if sentinel := m.errors[string(r.bytes())]; sentinel != nil {
				refused.sentinels = append(refused.sentinels, sentinel)
			}
		}
		return refused
	case replyLost:
		return op.fail(m, op.done, "it has run, but its result is lost: %s", rest)
	case replyReused:
		return reusedError{op.fail(m, raft.NotAppended, "%w", ErrKeyReused)}
	case replyFull:
		_, text, _ := strings.Cut(string(rest), beforeWait)
		// Ignore a parse error and use 0, because replies from earlier releases contain no retry delay.
		wait, _ := time.ParseDuration(text)
		full := bridge.KeyUnused(bridge.Delayed{Err: raft.ErrBusy, Wait: wait})
		return op.fail(m, raft.NotAppended, "%w: %s", full, rest)
	case replyExpired:
		r := fields{rest: rest}
		return op.fail(m, raft.Unknown, "%w", bridge.KeyExpired{Now: time.UnixMilli(int64(r.number())).UTC()})
	case replyNeedsExpiry:
		return op.fail(m, raft.NotAppended, "%w", errNeedsExpiry)
	case replyPanicked:
		return op.fail(m, raft.NotAppended, "%w", bridge.KeyUnused(fmt.Errorf("it would panic, so it was refused: %s", rest)))
	case replyEarly:
		return op.fail(m, raft.NotAppended, "%w: %s", raft.ErrVersion, rest)
	}
	return op.fail(m, raft.Unknown, "%w: a reply of kind %d", raft.ErrFormat, reply[0])
}

// reusedError wraps the [raft.Error] for [ErrKeyReused], and removes "safe to retry" from its text. Retrying with the
// same idempotency key would fail again, and retrying with a new key may apply the request twice.
type reusedError struct{ error }

func (e reusedError) Unwrap() error { return e.error }

func (e reusedError) Error() string {
	return strings.TrimSuffix(e.error.Error(), "; "+raft.NotAppended.String())
}

// refusal is an error that a method has returned.
type refusal struct {
	op        operation
	text      string
	sentinels []error
}

func (r *refusal) Error() string        { return r.text }
func (r *refusal) Unwrap() []error      { return r.sentinels }
func (r *refusal) Is(target error) bool { return target == ErrRefused }

// As provides a [raft.Error] to [raft.OutcomeOf], which would otherwise report an unknown outcome.
func (r *refusal) As(target any) bool {
	e, ok := target.(**raft.Error)
	if ok {
		*e = &raft.Error{Op: r.op.name, Outcome: r.op.done, Err: r}
	}
	return ok
}
