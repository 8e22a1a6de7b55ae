package matrix

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jraft-go/jraft/test/internal/table"
)

const (
	// settling is how long a condition lasts before the operation begins.
	settling = 15 * time.Second
	// bound is the time for an operation, first under its condition and then after it.
	bound = 100 * time.Second
	// overlap is how long a condition that ends during the operation lasts after the operation has begun.
	overlap = 10 * time.Second
	// retryPause is how long the operator waits before repeating an operation that has failed.
	retryPause = 10 * time.Second
	// headStart is how long the newcomer of a cluster runs before the spare starts.
	headStart = 3 * time.Second
)

// play runs the cell.
func (w *world) play() table.Result {
	load, endLoad := context.WithCancel(context.Background())
	defer endLoad()
	if err := w.Within(10*time.Minute, "the preparation", func(ctx context.Context) error { return w.prepare(ctx, load) }); err != nil {
		w.Raise(table.Unplayable, "%v", err)
		return w.Result("not played")
	}
	var o outcome
	switch w.setup.timing {
	case throughout:
		o = w.playThroughout()
	case beginsDuring:
		o = w.playBeginning()
	case endsDuring:
		o = w.playEnding()
	}
	if o.last != nil {
		if again := w.attempt(bound); again.last != nil {
			w.Raise(stays, "%v; health: %v", again.last, w.health())
		}
	}
	w.judgeRecovery()
	endLoad()
	time.Sleep(5 * time.Second) // the last writes end
	w.judgeStates()
	return w.Result(o.String())
}

// prepare founds the groups, starts their clients, and brings the subject into the state that the operation expects.
func (w *world) prepare(ctx, load context.Context) error {
	if err := w.condition.prepare.run(w); err != nil {
		return err
	}
	if err := w.found(ctx); err != nil {
		return err
	}
	for _, g := range w.groups {
		go w.keepWriting(load, g, time.Second, 2*time.Second)
	}
	var err error
	if w.operation.prepare != nil {
		err = w.operation.prepare(w, ctx)
	}
	switch w.operation.subject {
	case dead:
		w.retire(w.subject)
	case emptied:
		err = errors.Join(err, w.wipe(w.subject))
	}
	time.Sleep(3 * time.Second) // the groups that the subject has led hold their elections
	return errors.Join(err, w.placeLeaders(ctx))
}

func (w *world) beginCondition() {
	for _, m := range w.affected() {
		m.harms.Or(uint32(w.condition.harm))
	}
	if err := w.condition.begin.run(w); err != nil {
		w.Raise(table.Unplayable, "%v", err)
	}
	w.Note("the condition has begun")
}

func (w *world) endCondition() {
	for _, m := range w.machines {
		m.harms.Store(0)
	}
	if err := w.condition.end.run(w); err != nil {
		w.Raise(stays, "at the end of the condition: %v", err)
	}
	w.Note("the condition has ended")
}

func (w *world) playThroughout() outcome {
	w.beginCondition()
	time.Sleep(settling + w.operation.delay)
	isPossible, served := w.isPossible(), w.checkCommits() == nil
	o := w.attempt(w.boundUnderCondition(isPossible))
	o.isPossible = isPossible
	if served {
		w.judgeService()
	}
	w.judgeProgress(o)
	w.judgeRepetition(o)
	w.endCondition()
	return o
}

// playBeginning blocks the first restore on a new machine until the condition has begun. The operation may need a
// repetition, because the condition can end a leadership or a process on which the first attempt depends.
func (w *world) playBeginning() outcome {
	targets := []*machine{w.newcomer, w.spare}
	if w.role == onNewcomer {
		targets = targets[:1]
	}
	for _, m := range targets {
		m.restores.shut()
	}
	done := make(chan outcome, 1)
	go func() { done <- w.attempt(w.boundUnderCondition(true)) }()
	select {
	case <-w.restoring:
	case o := <-done:
		w.Raise(table.Unplayable, "the operation has ended before a new machine has copied a snapshot: %v", o.last)
		return o
	}
	w.beginCondition()
	for _, m := range targets {
		m.restores.open()
	}
	isPossible := w.isPossible()
	o := <-done
	o.isPossible = isPossible
	if w.hasMajority(w.founders(), unsuitable) {
		w.judgeService()
	}
	w.judgeProgress(o)
	w.endCondition()
	return o
}

// noteRestore is called at the beginning of each restore.
func (w *world) noteRestore(m *machine) {
	if m.restores.opened.Load() == nil {
		return
	}
	select {
	case w.restoring <- struct{}{}:
	default:
	}
}

func (w *world) playEnding() outcome {
	w.beginCondition()
	time.Sleep(settling + w.operation.delay)
	isPossible := w.isPossible()
	done := make(chan outcome, 1)
	go func() { done <- w.attempt(overlap + bound) }()
	time.Sleep(overlap)
	w.endCondition()
	o := <-done
	o.isPossible = isPossible
	if o.last != nil {
		w.Raise(stays, "%v; health: %v", o.last, w.health())
	}
	return o
}

func (w *world) boundUnderCondition(isPossible bool) time.Duration {
	stretch := max(w.condition.stretch, 1)
	// Each of the three groups may try an unsuitable machine first, and gives it up only after half a minute. A cluster may
	// also try to move a replica off a hung process, and pauses after each failure.
	switch {
	case !isPossible:
	case w.setup.layer == clusters && w.condition.harm == stalled:
		stretch = 6
	case w.setup.layer == clusters, w.setup.layer == hosts && w.role == onNewcomer:
		stretch = max(stretch, 3)
	}
	return time.Duration(stretch) * bound
}

// outcome describes the attempts of an operation.
type outcome struct {
	// isPossible is the oracle's opinion from the time when both the operation and the condition had begun.
	isPossible bool
	// first and last are the errors of the first attempt and of the last one.
	first, last error
	took, limit time.Duration
}

func (o outcome) String() string {
	return fmt.Sprintf("possible: %t, done: %t, after %.0f of %.0f s", o.isPossible, o.last == nil, o.took.Seconds(), o.limit.Seconds())
}

// attempt repeats the operation as an operator would, until it succeeds or the limit is near.
func (w *world) attempt(limit time.Duration) outcome {
	o, begun := outcome{limit: limit}, time.Now()
	for try := 1; ; try++ {
		o.last = w.Within(limit-time.Since(begun), "the operation", w.attemptOnce)
		o.took = time.Since(begun)
		w.Note("attempt %d: %v", try, o.last)
		if try == 1 {
			o.first = o.last
		}
		if o.last == nil {
			break
		}
		if limit-o.took <= 2*retryPause {
			return o
		}
		time.Sleep(retryPause)
	}
	w.judgeEffect()
	if w.operation.leaves {
		w.retire(w.subject)
	}
	return o
}

func (w *world) attemptOnce(ctx context.Context) error {
	op := w.operation
	starts := []*machine{w.newcomer, w.spare}[:op.joins]
	if op.subject == emptied {
		starts = append(starts, w.subject)
	}
	// Without a head start, chance would decide whether the repair tries the affected machine at all.
	if w.setup.layer == clusters && op.joins == 2 && w.role == onNewcomer && w.boot(w.newcomer) == nil {
		time.Sleep(headStart)
	}
	if err := w.bootAll(starts); err != nil {
		return err
	}
	if op.do == nil {
		return table.Await(ctx, func() error { return op.effect(w) })
	}
	return op.do(w, ctx)
}
