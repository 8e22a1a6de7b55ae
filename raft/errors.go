package raft

import (
	"context"
	"errors"
	"strings"
)

// Outcome says what is known about a command whose call returned an error. See [OutcomeOf].
type Outcome uint8

// An Outcome has one of these values, which tell the caller whether a retry is safe.
const (
	// Unknown means that the command may have been committed, or may still be. A retry can apply it twice, unless it
	// belongs to a session.
	Unknown Outcome = iota
	// NotAppended means that the command is not in the log and never will be. A retry is safe. That says nothing about
	// an earlier call with the same idempotency key.
	NotAppended
	// Committed means that the command is committed. Only its result is missing.
	Committed
)

// String returns the outcome in words.
func (o Outcome) String() string {
	switch o {
	case NotAppended:
		return "not appended, safe to retry"
	case Committed:
		return "committed"
	}
	return "unknown"
}

// The causes of failed calls. Test for them with errors.Is. Whether to retry a command depends on
// its [Outcome], not on the cause.
var (
	// The call needs the leader, and this member is not the leader, or knows none.
	ErrNotLeader = errors.New("not the leader")
	ErrNoLeader  = errors.New("no leader known")

	// The leader changed during the call, or is about to change. Retry, if the outcome allows it.
	ErrLeadershipLost = errors.New("leadership lost")
	ErrTransferring   = errors.New("leadership is being transferred")
	ErrTermChanged    = errors.New("not the expected term")

	// ErrSessionExpired means that the client session has expired, or can no longer tell whether the command is a
	// duplicate. Start a new session.
	ErrSessionExpired = errors.New("session expired")

	// ErrKeyReused means that another command or request has run with the idempotency key. This call has applied
	// nothing, and a retry fails again. Take a new key only for a new request: the first use of the key may have been
	// this same request, in another form. See node.OnceByKey.
	ErrKeyReused = errors.New("the key was used for another command or argument, which has run")
	// ErrKeyExpired means that the command has reached the log after its idempotency key expired. This call has applied
	// nothing, but an earlier one with the key may have, so the outcome is [Unknown]. Read the state instead of retrying.
	ErrKeyExpired = errors.New("its idempotency key has expired")

	// A limit is reached: too much work is pending, one command is too large, or the disk is full.
	ErrBusy     = errors.New("too much work is pending")
	ErrTooLarge = errors.New("too large")
	ErrDiskFull = errors.New("disk full")

	// The member no longer runs: it was stopped, or it has failed.
	ErrStopped = errors.New("stopped")
	ErrFailed  = errors.New("member has failed")

	// The following errors say why a membership change or a leadership transfer was rejected or has failed.
	ErrChangeInProgress   = errors.New("a membership change is in progress")
	ErrConfigurationStale = errors.New("not the expected configuration")
	ErrBadConfiguration   = errors.New("invalid configuration")
	ErrCatchUp            = errors.New("peer did not catch up")
	ErrNotElectable       = errors.New("peer can't be elected leader")
	ErrQuorumAvailable    = errors.New("a quorum is available: use ChangePeers")

	// This member was removed from the group.
	ErrRemoved = errors.New("this member was removed from the group: stop it, or add it again")

	// The following three errors mean that stored data is no longer available, or is damaged.
	ErrCompacted = errors.New("entries were compacted")
	ErrCorrupt   = errors.New("corrupt data")
	ErrLostLog   = errors.New("the log is lost")

	// This member's state differs from that of the majority, see [Verification], so it answers only stale reads. Use
	// another member.
	ErrDiverged = errors.New("the state of this member has diverged")

	// Stored data has a format that this program does not read, usually that of a newer release. Don't
	// treat it as damage: keep the data, and run the program that wrote it.
	ErrFormat = errors.New("unsupported format")

	// ErrVersion means that a command or backup needs a newer version of the state machine than some member runs. It
	// can also mean that a member's version is too old for its group. See node.Options.Version.
	ErrVersion = errors.New("version too old")

	// ErrWrongCluster means that another member or a data directory belongs to a different cluster or group.
	// ErrNotAllowed means that a member has made a request that it is not allowed to make.
	ErrWrongCluster = errors.New("wrong cluster")
	ErrNotAllowed   = errors.New("not allowed for this member")
)

// Error is the error that calls of this module return. Use [OutcomeOf], [LeaderOf] and errors.Is
// rather than its fields.
type Error struct {
	Op      string  // the call, for instance "apply"
	Group   GroupID // the group that was called
	Outcome Outcome // whether the operation took effect; NotAppended for calls that change nothing
	Leader  Peer    // the member to call instead, or zero if unknown
	Err     error   // the cause
}

// Error returns the call, the group, the cause, the leader if known, and the outcome of a command.
func (e *Error) Error() string {
	var b strings.Builder
	b.WriteString("raft: " + e.Op)
	if e.Group != "" {
		b.WriteString(" in group " + string(e.Group))
	}
	b.WriteString(": " + e.Err.Error())
	if e.Leader.ID != "" {
		b.WriteString(" (the leader is " + string(e.Leader.ID) + " at " + e.Leader.Addr + ")")
	}
	if e.Op == "apply" {
		b.WriteString("; " + e.describeOutcome())
	}
	return b.String()
}

func (e *Error) describeOutcome() string {
	switch {
	case e.Outcome == Unknown:
		return "outcome unknown"
	case e.Outcome == NotAppended && errors.Is(e.Err, ErrKeyReused):
		// A retry with a new key is not safe either, because it may apply the request twice.
		return "not appended, and a retry fails again"
	case e.Outcome == NotAppended && errors.Is(e.Err, ErrTooLarge):
		// A retry would be safe, but could not succeed.
		return "not appended"
	}
	return e.Outcome.String()
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// Is reports whether the cause is, or wraps, target.
func (e *Error) Is(target error) bool { return errors.Is(e.Err, target) }

// OutcomeOf returns what is known about the command whose call returned err. Retry a command only
// if this is [NotAppended], or if it may be applied twice.
//
// It is [Committed] for nil, and [Unknown] for any error that is not an [*Error], such as that of a
// context.
func OutcomeOf(err error) Outcome {
	if err == nil {
		return Committed
	}
	var e *Error
	if errors.As(err, &e) {
		return e.Outcome
	}
	return Unknown
}

// LeaderOf returns the leader that the error names, if it does: the member to call instead.
func LeaderOf(err error) (Peer, bool) {
	var e *Error
	if errors.As(err, &e) && e.Leader.ID != "" {
		return e.Leader, true
	}
	return Peer{}, false
}

// IsTimeout reports whether the call ended because its context did.
func IsTimeout(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}
