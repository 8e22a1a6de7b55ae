package routecalls

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/jraft-go/jraft/internal/callerr"
	"github.com/jraft-go/jraft/raft"
)

// This file gives the idempotency key of a request to each of its commands that has none.
//
// A command's key is the request's key plus a position: the number of the request's commands that the group has run. A key made
// from the command's content would not do, because a retry that draws a new time or ID would pass for another command.
//
// Invariant: an attempt uses a position only after the group has confirmed each earlier one for a command of that attempt. So
// the commands for one group take turns, and a retry that takes another course is refused before it reaches an unused key.
// late.go has the rule for the commands that begin after their route has returned, and prefix.go that for the commands of SubmitWait.

// Client has what the client of a request has sent along with its idempotency key. It is read-only.
type Client struct {
	// Key is empty if the request has no key.
	Key string
	// Expires is the header with the key's expiry, and ParseExpiry converts it. Most requests never need the result.
	Expires     string
	ParseExpiry func(string) time.Time
	// Credentials has the values of the headers that identify the caller.
	Credentials [3][]string
	// IsRetry is true if the client says that an earlier attempt may have been applied.
	IsRetry bool
}

// Key is the idempotency key of one command.
type Key struct {
	Text    string
	Expires time.Time
	// Caller is a hash of the credentials, which the group must compare along with the command. It includes the request's key,
	// which no member stores, so that a log does not reveal a weak password.
	Caller [16]byte
	// request is the hash that the group compares in place of a plain command, or nil.
	request *[sha256.Size]byte
}

// Table identifies a table of keys. A request counts its positions separately in each.
type Table struct {
	// Owner is the member, Host or cluster through which the group is reached.
	Owner any
	Group string
	// IsPlain is true for the table of package node, and false for that of package typed.
	IsPlain bool
}

// Target is a group that gets commands with the key of a request.
type Target interface {
	// KeyTable identifies the table that stores the keys of those commands.
	KeyTable() Table
	// CheckRetry returns an error if an earlier attempt of a request may have been applied without its key.
	CheckRetry() error
}

// These errors explain failures that a command with a key of its own would not have.
var (
	errOtherCourse = errors.New("the command has the key of its request, and an earlier attempt had other credentials, arguments " +
		"or commands, or went on after one of its commands had failed. For a token that changes, for commands whose order varies, " +
		"or to go on after a failure, pass each a scope with service.Key or service.Once. " +
		`Take the time from raft.Entry. For a random value, use the tag codec:",random", or service.ByRequest with service.Once`)
	errAfterDoubt = errors.New("the command has the key of its request, and follows one that got no answer and may have used that key. " +
		"To go on after such a failure, as to clean up, pass this command a scope with service.Key or service.Once")
	errOutlasted = errors.New("the command has the key of its request. If the route outlasts that key, wrap it in service.Idempotent. " +
		"If the route has returned, pass the command a key that names its work, with typed.Key or node.OnceByKey")
	errTurns = errors.New("the request's commands take turns, one round trip each, because they share its idempotency key. " +
		"To send them at full speed, pass each a scope of its own with service.Once or service.Key, and call SubmitWait. " +
		"Or wrap the route in service.Idempotent")
)

// manyTurns is the number of commands from which their turns are a likely cause of a request's timeout.
const manyTurns = 100

// sequence has a request's commands for one table. Request.mu guards it.
type sequence struct {
	table    Table
	position int
	// isBusy is true while a command has the turn. Then waiting has the commands that want it, the first in line first.
	isBusy  bool
	waiting []chan struct{}
	// mismatched counts the waiting commands that the group has refused at the present position.
	mismatched int
	// isInDoubt is true if a command that got no answer may have used the present position.
	isInDoubt bool
	// mayBeForgotten is true if such a command had the client's expiry, after which the group can't tell whether it has run.
	mayBeForgotten bool
	// gap is the command of SubmitWait that the later ones must not overtake, or nil.
	gap *gap
}

// HasKey reports whether the commands without a key must get that of the request.
func (r *Request) HasKey() bool { return r != nil && r.Client.Key != "" && !r.Calls().Idempotent }

// CompareBy makes the group compare the hash of the request, and not the bytes of its later plain commands. The route then
// answers for taking the same course in each attempt.
func (r *Request) CompareBy(request [sha256.Size]byte) {
	r.update(func(*Summary) { r.hash = &request })
}

// Turn is the right to send the next command with the request's key to a group.
type Turn struct {
	Key      Key
	request  *Request
	sequence *sequence
	// expires is the client's expiry. That of Key differs only if mayOutlast is true.
	expires time.Time
	// mayOutlast is true if the command has begun after its route had returned, and the request is not marked as a retry.
	mayOutlast bool
	// command is set only for a command of SubmitWait.
	command commandHash
}

// AwaitTurn waits until the request's earlier commands for the group have ended. Unless it fails, the caller must call
// [Turn.End]. It requires [Request.HasKey].
func (r *Request) AwaitTurn(ctx context.Context, to Target) (Turn, error) {
	if r.Client.IsRetry {
		if err := to.CheckRetry(); err != nil {
			return Turn{}, &raft.Error{Op: "apply", Outcome: raft.Unknown, Err: err}
		}
	}
	table := to.KeyTable()
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.sequenceOf(table)
	turn := Turn{request: r, sequence: s, mayOutlast: r.hasReturned && !r.Client.IsRetry}
	if s.isBusy {
		if err := r.wait(ctx, s); err != nil {
			return Turn{}, err
		}
	}
	s.isBusy = true
	turn.takeKey()
	return turn, nil
}

// End records the command's error, and passes the turn on. It returns the error for the command's caller.
func (t *Turn) End(err error) error {
	t.request.mu.Lock()
	defer t.request.mu.Unlock()
	// Without the group's answer, the next command gets the same key. So the route itself may repeat a command.
	if usesPosition(err) {
		t.sequence.position++
		t.sequence.mismatched, t.sequence.isInDoubt, t.sequence.mayBeForgotten = 0, false, false
	} else if raft.OutcomeOf(err) != raft.NotAppended {
		t.sequence.isInDoubt = true
		t.sequence.mayBeForgotten = t.sequence.mayBeForgotten || t.isExpiring()
	}
	t.sequence.passTurn()
	switch {
	case errors.Is(err, raft.ErrKeyReused) && t.sequence.isInDoubt:
		return callerr.Explain(err, errAfterDoubt)
	case errors.Is(err, raft.ErrKeyReused):
		return callerr.Explain(err, errOtherCourse)
	case errors.Is(err, raft.ErrKeyExpired):
		return callerr.Explain(err, errOutlasted)
	case errors.Is(err, context.DeadlineExceeded) && t.sequence.position >= manyTurns && !errors.Is(err, errTurns):
		return callerr.Explain(err, errTurns)
	}
	return err
}

// usesPosition reports whether a command that has ended with err has got the group's answer.
func usesPosition(err error) bool {
	return err == nil || (raft.OutcomeOf(err) == raft.Committed && !callerr.IsInterrupted(err))
}

// SendWithKey calls send during a [Turn]. It calls send again if the command has only come before its place in an earlier attempt,
// or may outlast its key's expiry.
func (r *Request) SendWithKey(ctx context.Context, to Target, send func(Key) error) (err error) {
	turn, err := r.AwaitTurn(ctx, to)
	if err != nil {
		return err
	}
	// A panic of send, as in an argument's encoder, must not block the request's other commands.
	err = context.Canceled
	defer func() { err = turn.End(err) }()
	for {
		err = send(turn.Key)
		again := turn.renewKey(err) || (errors.Is(err, raft.ErrKeyReused) && turn.yield())
		if !again {
			return err
		}
	}
}

// yield lets the waiting commands try the position at which the group has refused this one, because goroutines may arrive in
// any order. It returns with the turn, and reports whether one of those commands has matched. Its wait ends when they do.
func (t *Turn) yield() bool {
	r, s := t.request, t.sequence
	r.mu.Lock()
	defer r.mu.Unlock()
	refusedAt := s.position
	for len(s.waiting) > s.mismatched {
		s.mismatched++
		s.passTurn()
		_ = r.wait(context.Background(), s) // that context never ends
		if s.position != refusedAt {
			t.takeKey()
			return true
		}
		s.mismatched--
	}
	return false
}

// sequenceOf requires r.mu.
func (r *Request) sequenceOf(table Table) *sequence {
	if r.first.table.Owner == nil || r.first.table == table {
		r.first.table = table
		return &r.first
	}
	if r.others == nil {
		r.others = map[Table]*sequence{}
	}
	if r.others[table] == nil {
		r.others[table] = &sequence{table: table}
	}
	return r.others[table]
}

// wait blocks until it gets the turn of a busy sequence. It requires r.mu, and releases that lock meanwhile.
func (r *Request) wait(ctx context.Context, s *sequence) error {
	granted := make(chan struct{})
	s.waiting = append(s.waiting, granted)
	r.mu.Unlock()
	select {
	case <-granted:
		r.mu.Lock()
		return nil
	case <-ctx.Done():
	}
	r.mu.Lock()
	if i := slices.Index(s.waiting, granted); i >= 0 {
		s.waiting = slices.Delete(s.waiting, i, i+1)
	} else {
		s.passTurn()
	}
	return &raft.Error{Op: "apply", Outcome: raft.NotAppended, Err: fmt.Errorf("%w; %w", ctx.Err(), errTurns)}
}

func (s *sequence) passTurn() {
	s.isBusy = len(s.waiting) > 0
	if s.isBusy {
		close(s.waiting[0])
		s.waiting = s.waiting[1:]
	}
}

// keyAt must never change, because a retry may reach another release.
func (c *Client) keyAt(position int) Key {
	var room [256]byte
	caller := append(room[:0], c.Key...)
	for _, values := range c.Credentials {
		caller = append(caller, 0)
		for _, value := range values {
			caller = append(append(caller, value...), '\n')
		}
	}
	sum := sha256.Sum256(caller)
	// No key of service.Key ends in NUL. Nor can a client choose a key that the program uses for its own work.
	return Key{Text: c.Key + "\x00" + strconv.Itoa(position) + "\x00", Expires: c.ParseExpiry(c.Expires), Caller: [16]byte(sum[:])}
}
