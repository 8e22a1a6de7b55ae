package history

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// failuresChangeNothing names the check of atomic commands. A command that fails halfway must not change any
// replica, and neither must the trial that precedes a proposal. The caller must get the command's error, and a command
// that would panic must never enter a log.
const failuresChangeNothing = "failures change nothing"

// Atomic is implemented by test clusters that can submit commands that fail halfway, to test rollback. It is used only
// if [Traits].Atomic is set.
type Atomic interface {
	// Spoil sends the group a command that fails halfway, [Ledger.Spoil]. If key is true, it uses an idempotency key,
	// and may retry.
	Spoil(ctx context.Context, via raft.PeerID, name raft.GroupID, s Spoiler, key bool) error
	// Audit reads the named group's state for a consistency check, by running the [Ledger.Audit] query through the
	// given machine.
	Audit(ctx context.Context, via raft.PeerID, name raft.GroupID, mode node.ReadMode) (Audit, error)

	// Roll sends the group the command [Ledger.Roll].
	Roll(ctx context.Context, via raft.PeerID, name raft.GroupID, arg Roll) error
	// EncodeRoll returns that command as bytes, for a client that calls a member directly.
	EncodeRoll(arg Roll) []byte
	// RollResult returns the error in the result of such a call.
	RollResult(value any) error
}

// Spoiler is the argument of [Ledger.Spoil], a command that corrupts the state and then fails, to test that its changes
// are rolled back.
type Spoiler struct {
	Item   int
	Panics bool
	// Race tests a failure that a command in flight causes. Of two concurrent commands with the same nonzero Race, the first to be applied
	// succeeds without adding an item, and the second fails.
	Race int
}

// ErrSpoiled is the error that [Ledger.Spoil] returns or panics with.
var ErrSpoiled = errors.New("the command has failed halfway")

// buckets is the number of keys of Ledger.Sums.
const buckets = 4

// Spoil is a command that tests rollback. It adds an item, corrupts the existing state, and then returns an error or
// panics.
func (l *Ledger) Spoil(e raft.Entry, s Spoiler) (struct{}, error) {
	if s.Race != 0 && s.Race != l.Race {
		l.Race = s.Race
		return struct{}{}, nil
	}
	if len(l.Items) > 0 {
		l.Items[0] = s.Item
	}
	_, _ = l.Add(e, s.Item) // Add never fails
	l.Sums.Delete(s.Item % buckets)
	l.Sums.Set((s.Item+1)%buckets, -s.Item)
	l.Sums.Set(buckets+s.Item, s.Item)
	if s.Panics {
		panic(ErrSpoiled)
	}
	return struct{}{}, ErrSpoiled
}

// Audit is a copy of the [Ledger] fields that can be checked against each other, to detect a partly applied command.
type Audit struct {
	Items  []int
	Sums   map[int]int
	Rung   int
	Events int
}

// Audit is a query that returns the items along with their sums and event counts, so that a checker can verify that
// they are consistent.
func (l *Ledger) Audit(struct{}) (Audit, error) {
	return Audit{l.Items, maps.Collect(l.Sums.All()), len(l.Rung), latest(l.Last).Number}, nil
}

// keepSpoiling keeps sending commands that fail halfway, with pauses that let groups go idle.
func (r *run) keepSpoiling(ctx context.Context, d dice) {
	for round := 0; ctx.Err() == nil; r.pause(d.upTo(4 * time.Second)) {
		round++
		name, m, auditor := pick(d, names), r.anywhere(d), r.anywhere(d)
		if r.target != nil && d.oneIn(3) {
			name = r.target.alias
		}
		spoilers := pick(d, [][]Spoiler{{{}}, {{Panics: true}}, {{Race: round}, {Race: round}}})
		key, mode := d.oneIn(3), pick(d, []node.ReadMode{node.ReadIndex, node.Stale})
		if m == nil {
			continue
		}
		for _, s := range spoilers {
			r.spawn(func() {
				r.spoil(name, m, s, key)
				r.audit(name, auditor, mode)
			})
		}
	}
}

func (r *run) spoil(name raft.GroupID, m *machine, s Spoiler, key bool) {
	ctx, cancel := context.WithTimeout(context.Background(), clientTimeout)
	defer cancel()
	// This command must have no effect, so don't add it to the group's history. Record only its item, so that the
	// checkers notice if a read returns it.
	c := &call{kind: spoiling, name: name, via: m.ID, began: r.now(), ended: never, item: len(r.judge.writes) + 1}
	r.judge.writes[c.item], s.Item = c, c.item
	var err error
	r.unlocked(func() { err = r.system.(Atomic).Spoil(ctx, m.ID, name, s, key) })
	c.ended, c.err = r.now(), err
	switch {
	case err == nil && s.Race == 0:
		r.failf(failuresChangeNothing, "%v has not failed", c)
	case s.Panics && raft.OutcomeOf(err) == raft.Committed:
		r.failf(failuresChangeNothing, "%v would panic, and is in the log", c)
	case errors.Is(err, typed.ErrRefused) && s.Race != 0:
		r.Counts["commands that lost a race"]++
	case errors.Is(err, typed.ErrRefused):
		r.Counts["commands that failed halfway"]++
	case s.Panics && strings.Contains(err.Error(), "would panic"):
		r.Counts["commands that would panic"]++
	}
}

func (r *run) audit(name raft.GroupID, m *machine, mode node.ReadMode) {
	ctx, cancel := context.WithTimeout(context.Background(), clientTimeout)
	defer cancel()
	var a Audit
	var err error
	r.unlocked(func() { a, err = r.system.(Atomic).Audit(ctx, m.ID, name, mode) })
	if err != nil {
		return
	}
	r.Counts["audits"]++
	sums := map[int]int{}
	for _, item := range a.Items {
		sums[item%buckets] += item
	}
	if slices.ContainsFunc(a.Items, r.judge.isSpoiled) || !maps.Equal(a.Sums, sums) || a.Events != len(a.Items)+a.Rung {
		r.failf(failuresChangeNothing, "via %s, %s has the traces of a failed command or of a trial: %+v", m.ID, name, a)
	}
}

// checkNothingIsSpoiled checks that failed commands have left no trace in the group's state. It uses stale reads, so
// that each machine reads its local replica, if any.
func (r *run) checkNothingIsSpoiled(name raft.GroupID, machines []*machine) {
	for _, m := range machines {
		r.audit(name, m, node.Stale)
	}
}

func (j *judge) isSpoiled(item int) bool { return j.writes[item].kind == spoiling }
