package typed

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/jraft-go/jraft/internal/callerr"
	"github.com/jraft-go/jraft/internal/keytable"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/wire"
)

var (
	// ErrRefused matches every error that the application's own command or query function has returned, as opposed to a
	// failure of Raft. Such an error keeps its text, and wraps the sentinels declared with [Errors]. A refused command
	// has run, so raft.OutcomeOf returns raft.Committed.
	ErrRefused = errors.New("refused by the application")
	// ErrKeyReused means that the [Key] was already used for a different command or argument. This call has applied
	// nothing. Don't retry with a new key: the first use may have been this same request, sent in another form by an
	// older release of the application. See [Replaces]. It is the same error as [raft.ErrKeyReused].
	ErrKeyReused = raft.ErrKeyReused
)

func (m *method) refusalReply(err error) []byte {
	reply := wire.AppendBytes([]byte{wire.ReplyRefusal}, err.Error())
	for _, text := range slices.Sorted(maps.Keys(m.errors)) {
		if errors.Is(err, m.errors[text]) {
			reply = wire.AppendBytes(reply, text)
		}
	}
	for _, sentinel := range ownSentinels {
		if errors.Is(err, sentinel) {
			reply = wire.AppendBytes(reply, ownSentinelMark+sentinel.Error())
		}
	}
	return reply
}

// ownSentinels lists the errors of this package that reach the caller of any command or query, without [Errors].
var ownSentinels = []error{ErrDuplicate, ErrPage}

// ownSentinelMark precedes the text of such an error in a reply, so that it differs from an application's sentinel.
const ownSentinelMark = "\xc1"

// refusalOf decodes what follows the first byte of a reply of the kind wire.ReplyRefusal.
func (m *method) refusalOf(op operation, encoded []byte) *refusal {
	r := wire.NewReader(encoded)
	refused := &refusal{op: op, text: string(r.Bytes())}
	for len(r.Rest()) > 0 {
		text := string(r.Bytes())
		if sentinel := m.errors[text]; sentinel != nil {
			refused.sentinels = append(refused.sentinels, sentinel)
		}
		for _, sentinel := range ownSentinels {
			if text == ownSentinelMark+sentinel.Error() {
				refused.sentinels = append(refused.sentinels, sentinel)
			}
		}
	}
	return refused
}

// operation holds the parts of a [raft.Error] that differ between commands and queries.
type operation struct {
	name string
	// done is the outcome after the user's function has run. It is Committed for a command, and NotAppended for a
	// query, which has no log entry.
	done raft.Outcome
}

var applying, querying = operation{"apply", raft.Committed}, operation{"query", raft.NotAppended}

func (op operation) fail(m *method, o raft.Outcome, format string, args ...any) error {
	return &raft.Error{Op: op.name, Outcome: o, Err: finalError{m.name, fmt.Errorf(format, args...)}}
}

// finalError is a failure that comes from this package and not from Raft, such as an argument that can't be encoded.
// It ends the retry loop in [method.doOnce].
type finalError struct {
	method string
	cause  error
}

func (e finalError) Error() string { return fmt.Sprintf("%q: %v", e.method, e.cause) }
func (e finalError) Unwrap() error { return e.cause }

// Is matches [callerr.ErrFinal], which tells callers not to retry. It does not match if the cause is local to one
// member, such as overload, because a retry may then succeed.
func (e finalError) Is(target error) bool {
	return target == callerr.ErrFinal &&
		!slices.ContainsFunc(memberConditions, func(condition error) bool { return errors.Is(e.cause, condition) })
}

// memberConditions lists the errors that are specific to one member, so that a retry on another member may succeed.
var memberConditions = []error{raft.ErrNotLeader, raft.ErrBusy, raft.ErrVersion, raft.ErrStopped, raft.ErrFailed}

// decodeReply decodes the reply to a command or a query. If the call has succeeded, it stores the returned value in
// *result. Otherwise it returns the call's error.
func decodeReply(op operation, m *method, results wire.Coder, reply []byte, result any) error {
	if len(reply) == 0 {
		return op.fail(m, raft.Unknown, "the state machine is not one of package typed")
	}
	switch kind, rest := reply[0], reply[1:]; kind {
	case wire.ReplyResult:
		if err := results.DecodeResult(rest, result); err != nil {
			return op.fail(m, op.done, "%w: the result can't be decoded: %w", raft.ErrFormat, err)
		}
		return nil
	case wire.ReplyRefusal:
		return m.refusalOf(op, rest)
	case wire.ReplyLost:
		return op.fail(m, op.done, "it has run, but its result is lost: %s", rest)
	case wire.ReplyReused:
		return op.fail(m, raft.NotAppended, "%w", ErrKeyReused)
	case wire.ReplyFull:
		full := callerr.KeyUnused(callerr.Delayed{Err: raft.ErrBusy, Wait: keytable.WaitOf(reply)})
		return op.fail(m, raft.NotAppended, "%w: %s", full, rest)
	case wire.ReplyExpired:
		return op.fail(m, raft.Unknown, "%w", callerr.KeyExpired{Now: keytable.TimeOf(reply)})
	case wire.ReplyNeedsExpiry:
		return op.fail(m, raft.NotAppended, "%w", errNeedsExpiry)
	case wire.ReplyPanicked:
		panicked := &callerr.Panic{Text: "it would panic, so it was refused, and the leader logs the stack", Cause: errors.New(string(rest))}
		return op.fail(m, raft.NotAppended, "%w", callerr.KeyUnused(panicked))
	case wire.ReplyEarly:
		return op.fail(m, raft.NotAppended, "%w: %s", raft.ErrVersion, rest)
	}
	return op.fail(m, raft.Unknown, "%w: a reply of kind %d", raft.ErrFormat, reply[0])
}

// refusal is an error returned by the application's command or query function.
type refusal struct {
	op        operation
	text      string
	sentinels []error
}

func (r *refusal) Error() string        { return r.text }
func (r *refusal) Unwrap() []error      { return r.sentinels }
func (r *refusal) Is(target error) bool { return target == ErrRefused }

// As lets errors.As convert the application's error into a [raft.Error]. Without it, [raft.OutcomeOf] would report an
// unknown outcome, although the command is known to have run.
func (r *refusal) As(target any) bool {
	e, ok := target.(**raft.Error)
	if ok {
		*e = &raft.Error{Op: r.op.name, Outcome: r.op.done, Err: r}
	}
	return ok
}
