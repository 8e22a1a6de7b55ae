package history

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/kv/kvtest"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// This file has the clients and the checkers of [PlayStorage]. It also uses the names nothingIsLost and everythingEnds.

const (
	// answersAreTrue names the check that no caller gets a result, a refusal or a panic that the [model] does not give.
	// So the error of a disk is never an answer.
	answersAreTrue = "answers are true"
	// runsOnce names the check that no order is applied twice, and that no entry runs on a state that already has it,
	// not even on trial. An order must have no effect if its caller was told so.
	runsOnce = "orders run once"
	// statesAgree names the check that a member's Maps and indexes belong to the same step as its other fields, also
	// directly after a restart, and that all members end with the same digest.
	statesAgree = "states agree"
	// onlyFaultsStop names the check that a member fails if, and only if, its own store has returned an error.
	onlyFaultsStop = "a fault stops its member"
)

// answers is what the callers have learned about the committed steps.
type answers struct {
	// tip is the latest step that is known to be committed.
	tip *step
	// replaced holds the steps that a restore has undone.
	replaced map[*step]bool
	// restoring is true while a restore may take effect. restores counts the beginnings and ends of such times.
	restoring bool
	restores  int
	// upgrades counts the changes of a member's release.
	upgrades int

	orders int
	// void holds the IDs of the orders whose callers were told that they have had no effect.
	void map[int]bool
	// keyed holds the orders that have succeeded with an idempotency key since the last restore.
	keyed []Order
}

func newAnswers(empty *step) answers {
	return answers{tip: empty, replaced: map[*step]bool{}, void: map[int]bool{}}
}

func (r *storageRun) beginRestore(backup *step) {
	r.logf("restore %v", backup)
	r.restoring, r.keyed = true, nil
	r.restores++
}

func (r *storageRun) endRestore(backup *step) {
	for s := range r.tip.since(r.model.step(0)) {
		r.replaced[s] = true
	}
	for s := range backup.since(r.model.step(0)) {
		delete(r.replaced, s)
	}
	r.tip, r.restoring = backup, false
	r.restores++
}

// keepCalling sends orders and queries through any member, until ctx ends.
func (r *storageRun) keepCalling(ctx context.Context, d dice) {
	for ; ctx.Err() == nil && len(r.Failures) == 0; r.pause(d.upTo(600 * time.Millisecond)) {
		m := pick(d, r.full())
		switch choice := d.IntN(12); {
		case m.node == nil:
		case choice == 0:
			r.survey(m, pick(d, []node.ReadMode{node.ReadIndex, node.Stale}), d.oneIn(2))
		case choice == 1 && len(r.keyed) > 0:
			r.send(m, pick(d, r.keyed), repeated)
		default:
			r.orders++
			o := Order{ID: r.orders, Kind: pick(d, orderKinds), Seed: d.Uint64()}
			if r.atomic && d.oneIn(6) {
				o.Ending = pick(d, []ending{refuses, panics})
			}
			o.Recovers = o.Ending != panics && d.oneIn(2)
			r.send(m, o, pick(d, []string{withoutKey, withKey, withKey, inSession}))
		}
	}
}

// These are the ways in which an order is sent, besides inSession.
const (
	withoutKey = "without a key"
	withKey    = "with a key"
	repeated   = "again with its key"
)

func (r *storageRun) send(m *shopMember, o Order, way string) {
	n, command, before := m.node, m.release.order, r.answers
	allIndexed := r.atomic && !slices.ContainsFunc(r.full(), func(m *shopMember) bool { return !m.edition.indexed })
	var receipt Receipt
	var err error
	r.unlocked(func() { receipt, err = sendOrder(n, command, o, way) })
	what := fmt.Sprintf("order %d (%s) %s via %s", o.ID, o.Kind, way, m.ID)
	// A call that overlaps a restore may see either state, and a restore forgets keys.
	certain := !before.restoring && before.restores == r.restores
	if err != nil {
		r.logf("    %s: %v", what, err)
		if run := r.checkError(what, o, err); run != nil && certain {
			r.noteCommitted(what, run.parent, before.tip)
		}
		isVoid := errors.Is(err, typed.ErrRefused) || raft.OutcomeOf(err) == raft.NotAppended
		if certain && way == repeated && errors.Is(err, typed.ErrRefused) {
			r.failf(answersAreTrue, "%s is refused, but has succeeded before", what)
		}
		r.void[o.ID] = certain && way != repeated && isVoid
		return
	}
	s := r.model.step(receipt.Step)
	if s == nil || s.order != o || s.seen != receipt.Seen || o.Ending != succeeds {
		r.failf(answersAreTrue, "%s has the result %+v, unlike %v of the model", what, receipt, s)
		return
	}
	r.logf("    %s: step %d at index %d", what, s.depth, s.index)
	r.Counts["orders "+way]++
	if o.Kind == putArticle && way != repeated && allIndexed && before.upgrades == r.upgrades && s.addsDuplicate() {
		r.failf(answersAreTrue, "%s has left a duplicate, although all members have the index", what)
	}
	switch {
	case !certain:
	case way == repeated:
		r.noteCommitted(what, s, s)
	default:
		r.noteCommitted(what, s, before.tip)
		if way == withKey {
			r.keyed = append(r.keyed, o)
		}
	}
}

func sendOrder(n *node.Node, command *typed.CommandOf[Order, Receipt], o Order, way string) (Receipt, error) {
	ctx, cancel := context.WithTimeout(context.Background(), clientTimeout)
	defer cancel()
	switch way {
	case withoutKey:
		return command.Do(ctx, n, o)
	case withKey, repeated:
		return command.Do(ctx, n, o, typed.Key(strconv.Itoa(o.ID)))
	}
	session, err := n.NewSession(ctx)
	if err != nil {
		// Hide the outcome, which is not that of the order.
		return Receipt{}, errors.New(err.Error())
	}
	result, err := session.Apply(ctx, command.Encode(o))
	if err != nil {
		return Receipt{}, err
	}
	return command.Result(result.Value)
}

// checkError checks that the model has a run of the order that fails in the same way, unless the error is the member's.
// It returns that run if the error identifies it.
func (r *storageRun) checkError(what string, o Order, err error) *step {
	runs := r.model.runsOf(o)
	hasDuplicate := func(s *step) bool { return s.addsDuplicate() || (o.Kind != putArticle && len(s.duplicates()) > 0) }
	refused := slices.IndexFunc(runs, func(s *step) bool {
		return o.Ending == refuses && strings.HasSuffix(err.Error(), fmt.Sprintf(refusalFormat, s.parent.id, s.seen))
	})
	switch {
	case refused >= 0:
		r.Counts["refused orders"]++
		return runs[refused]
	case o.Ending == panics && strings.Contains(err.Error(), "would panic"):
		r.Counts["orders that would panic"]++
	case errors.Is(err, typed.ErrDuplicate) && slices.ContainsFunc(runs, hasDuplicate):
		r.Counts["refused duplicates"]++
	default:
		r.checkIsNoAnswer(what, err)
	}
	return nil
}

// checkIsNoAnswer checks that an error does not blame the request or the application.
func (r *storageRun) checkIsNoAnswer(what string, err error) {
	if err == nil {
		return
	}
	if errors.Is(err, typed.ErrRefused) || errors.Is(err, raft.ErrFormat) || strings.Contains(err.Error(), "panic") {
		r.failf(answersAreTrue, "unlike in the model, %s fails with: %v", what, err)
	}
}

// survey reads the whole state of a member, and compares it with the model. It reports whether the member has answered.
func (r *storageRun) survey(m *shopMember, mode node.ReadMode, recovers bool) bool {
	return r.surveyWithin(2*time.Second, m, mode, Stocktaking{Recovers: recovers})
}

// keepReporting runs long queries on the members that have typed.Isolated, until ctx ends. Some callers leave early.
func (r *storageRun) keepReporting(ctx context.Context, d dice) {
	for ; ctx.Err() == nil && len(r.Failures) == 0; r.pause(d.upTo(time.Second)) {
		m, before := pick(d, r.full()), r.answers
		how := Stocktaking{Recovers: d.oneIn(2), Pause: d.upTo(2 * time.Second)}
		if !m.edition.isolated || !r.surveyWithin(d.upTo(15*time.Second), m, node.ReadIndex, how) {
			continue
		}
		if r.tip != before.tip {
			r.Counts[reportBesideOrders]++
		}
		if r.restores != before.restores {
			r.Counts[reportBesideRestore]++
		}
	}
}

const reportBesideOrders, reportBesideRestore = "a long query beside orders", "a long query beside a restore"

func (r *storageRun) surveyWithin(timeout time.Duration, m *shopMember, mode node.ReadMode, how Stocktaking) bool {
	n, query, indexed, before := m.node, m.release.inventory, m.edition.indexed, r.answers
	if n == nil || m.isWitness() {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	var got Inventory
	var err error
	r.unlocked(func() { got, err = query.Do(ctx, n, how, node.Mode(mode)) })
	what := fmt.Sprint("a query on ", m.ID)
	if err != nil {
		r.checkIsNoAnswer(what, err)
		return false
	}
	r.Counts["surveys"]++
	s := r.model.step(got.Step)
	switch {
	case s == nil:
		r.failf(statesAgree, "%s has a state that no orders lead to", m.ID)
	case !slices.Equal(got.Maps, s.tables().describe()):
		r.failf(statesAgree, "at %v, %s has the Maps\n%q, and the model\n%q", s, m.ID, got.Maps, s.tables().describe())
	case indexed && !slices.Equal(got.Indexes, s.indexes()):
		r.failf(statesAgree, "at %v, %s has the indexes\n%q, and the model\n%q", s, m.ID, got.Indexes, s.indexes())
	case got.Tally != s.depth || !strings.HasPrefix(string(got.End), fmt.Sprint(s.depth, "-")):
		r.failf(statesAgree, "at %v, %s has the tally %d, and events up to %s", s, m.ID, got.Tally, got.End)
	case mode == node.Stale && r.restores == 0:
		r.noteCommitted(what, s, s)
	case mode != node.Stale && !before.restoring && before.restores == r.restores:
		r.noteCommitted(what, s, before.tip)
	}
	if mode != node.Stale && m.node == n {
		m.mayLackState = false
	}
	return true
}

// noteCommitted checks a step that a caller has seen. It must include least, and be on one branch with all others.
func (r *storageRun) noteCommitted(what string, s, least *step) {
	if !s.includes(least) || (!s.includes(r.tip) && !r.tip.includes(s)) {
		r.failf(nothingIsLost, "%s has seen %v, but %v was committed before, and %v by now", what, s, least, r.tip)
		return
	}
	for added := range s.since(r.tip) {
		if r.replaced[added] {
			r.failf(nothingIsLost, "%s has seen %v, which a restore has undone", what, added)
		}
	}
	if s.depth > r.tip.depth {
		r.tip = s
	}
}

// checkHeld checks that no alarm has rung since a backup was restored with a hold.
func (r *storageRun) checkHeld(backup *step) {
	r.learnTip()
	for s := range r.tip.since(backup) {
		if s.order.Kind == ringTimer {
			r.failf(heldDoesNothing, "the group is held, but has %v", s)
		}
	}
}

// checkFailure checks the error with which a member has ended, or has failed to start. It may be nil.
func (r *storageRun) checkFailure(m *shopMember, err error) {
	struck := m.faults.takeFault()
	if err == nil {
		return
	}
	r.logf("%s has failed: %v", m.ID, err)
	if struck.name == "" || !errors.Is(err, kvtest.ErrInjected) || strings.Contains(err.Error(), "panic") {
		r.failf(onlyFaultsStop, "%s has had the fault %q, and fails with: %v", m.ID, struck.name, err)
	}
	r.Counts[struck.name]++
}

func (r *storageRun) checkFaultStops(m *shopMember) {
	if struck, at := m.faults.lastFault(); m.node != nil && struck.name != "" && time.Since(at) > time.Second {
		r.failf(onlyFaultsStop, "%s goes on after %s", m.ID, struck.name)
	}
}

// checkStateIsKept checks that a member that has just started needs no refill, unless the history has taken its state.
// The others would hide such a loss, until all lose power at once.
func (r *storageRun) checkStateIsKept(m *shopMember) {
	if m.node.Status().LacksState && !m.mayLackState {
		r.failf(nothingIsLost, "%s starts without its state", m.ID)
	}
}

// checkEnd runs once the faults and the clients have stopped.
func (r *storageRun) checkEnd(d dice) {
	r.waitFor("all members answer, all alarms have rung, and all events are delivered", func() bool {
		return !slices.ContainsFunc(r.full(), func(m *shopMember) bool { return !r.survey(m, node.ReadIndex, false) }) &&
			len(r.tip.timers) == 0 && (r.tip.depth == 0 || r.model.isDelivered(r.tip))
	})
	r.checkOrdersRunOnce()
	r.checkDigests()
	if len(r.Failures) == 0 {
		r.cutPowerOfAll(d)
		r.checkDigests()
	}
}

func (r *storageRun) checkOrdersRunOnce() {
	applied := map[int]bool{}
	for s := range r.tip.since(r.model.step(0)) {
		if r.void[s.order.ID] || s.order.Ending != succeeds || applied[s.order.ID] {
			r.failf(runsOnce, "the state has %v, which has failed or is applied twice", s)
		}
		applied[s.order.ID] = s.order.Kind != ringTimer
	}
	for _, s := range r.model.allSteps() {
		for _, other := range r.model.runsOf(s.order) {
			if other != s && other.index == s.index && other.time.Equal(s.time) && s.includes(other) {
				r.failf(runsOnce, "%v has run on a state that already had that entry", s)
			}
		}
	}
}

// checkDigests compares the members' digests, which also cover the keys and the events, once the group is idle.
func (r *storageRun) checkDigests() {
	var digests []string
	r.waitFor("all members have applied the same entries", func() bool {
		if slices.ContainsFunc(r.full(), func(m *shopMember) bool { return !r.survey(m, node.ReadIndex, false) }) {
			return false
		}
		applied := func() (all []raft.Index) {
			for _, m := range r.full() {
				all = append(all, m.node.Status().Applied, m.node.Status().Last)
			}
			return all
		}
		before := applied()
		r.pause(time.Second)
		digests = nil
		for _, m := range r.full() {
			digests = append(digests, r.digestOf(m))
		}
		r.pause(time.Second)
		return len(slices.Compact(append(before, applied()...))) == 1
	})
	if len(r.Failures) == 0 && len(slices.Compact(slices.Clone(digests))) > 1 {
		r.failf(statesAgree, "in the end, the members have the digests %q", digests)
	}
}

func (r *storageRun) digestOf(m *shopMember) string {
	machine, hash := m.node.StateMachine().(fsm.Digester), sha256.New()
	var err error
	r.unlocked(func() {
		var saver fsm.Saver
		if saver, err = machine.Digest(); err == nil {
			defer saver.Release()
			err = saver.Save(context.Background(), digestWriter{hash})
		}
	})
	if err != nil {
		r.failf(statesAgree, "%s has no digest: %v", m.ID, err)
	}
	return fmt.Sprintf("%.8x", hash.Sum(nil))
}

type digestWriter struct{ io.Writer }

// AddFile implements [fsm.SnapshotWriter].
func (digestWriter) AddFile(string, string) error { return errors.ErrUnsupported }
