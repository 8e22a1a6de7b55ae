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

// failuresChangeNothing is the checker for an [Atomic] system. Neither a command that fails halfway nor a trial run
// may change any replica. The caller gets the command's error, and a command that would panic never enters a log.
const failuresChangeNothing = "failures change nothing"

// Atomic is a [Directed] system that can run failing commands. [Traits].Atomic says whether its application has the
// option typed.Atomic in this history.
type Atomic interface {
	// Spoil calls [Ledger.Spoil] on the named group. If key is true, it uses an idempotency key, and may retry.
	Spoil(ctx context.Context, via raft.PeerID, name raft.GroupID, s Spoiler, key bool) error
	// Audit calls [Ledger.Audit] on the named group.
	Audit(ctx context.Context, via raft.PeerID, name raft.GroupID, mode node.ReadMode) (Audit, error)
}

// Spoiler is the argument of a command that changes every field of a ledger, and then fails.
type Spoiler struct {
	Item   int
	Panics bool
	// Race, unless it is 0, is the same in two commands that are sent at once. The first command to be applied succeeds
	// without adding an item, and makes the second fail. So the second command usually passes its trial run, and fails
	// only after it is committed.
	Race int
}

// ErrSpoiled is the error that [Ledger.Spoil] returns or panics with.
var ErrSpoiled = errors.New("the command has failed halfway")

// buckets is the number of keys of Ledger.Sums.
const buckets = 4

// Spoil adds an item, damages what was there before, and then returns an error or panics.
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

// Audit is the fields of a ledger that must agree with each other.
type Audit struct {
	Items  []int
	Sums   map[int]int
	Rung   int
	Events int
}

// Audit is a query that returns the ledger's redundant fields, so that a checker can compare them.
func (l *Ledger) Audit(struct{}) (Audit, error) {
	return Audit{l.Items, maps.Collect(l.Sums.All()), len(l.Rung), latest(l.Last).Number}, nil
}

// keepSpoiling runs a client whose commands fail. It pauses long enough for groups to become quiescent.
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
	// Don't add the call to a record, because it must not affect any answer. Register only its item, so that the
	// checkers recognize the item wherever it shows up.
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
	case s.Panics && strings.Contains(err.Error(), ErrSpoiled.Error()):
		r.Counts["commands that would panic"]++
	}
}

func (r *run) audit(name raft.GroupID, m *machine, mode node.ReadMode) {
	ctx, cancel := context.WithTimeout(context.Background(), clientTimeout)
	defer cancel()
	var a Audit
	var err error
	if r.unlocked(func() { a, err = r.system.(Atomic).Audit(ctx, m.ID, name, mode) }); err != nil {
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

// checkNothingIsSpoiled audits a group through every machine at the end of a history. It uses stale reads, which go to
// the machine's own replica if it has one.
func (r *run) checkNothingIsSpoiled(name raft.GroupID, machines []*machine) {
	for _, m := range machines {
		r.audit(name, m, node.Stale)
	}
}

func (j *judge) isSpoiled(item int) bool { return j.writes[item].kind == spoiling }
