package history

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// noRequestStopsAMember names the check that the leader's trial finds every panic of an atomic application. Clients send
// bursts of commands whose panics depend on each other, on their indexes and on their times, and an alarm is of the same
// kind. No such panic may happen while a member applies an entry.
const noRequestStopsAMember = "no request stops a member"

// Roll is the argument of [Ledger.Roll]. It says on what the command's panic depends.
type Roll int

const (
	onOtherCommands Roll = iota
	onIndex
	onTime
	// onAll also sets the alarm of the [Dice].
	onAll
	rolls
)

// Dice is the part of a [Ledger] that [Ledger.Roll] changes.
type Dice struct {
	// Hash covers all rolls that have not panicked.
	Hash uint64
	// Due is when [Ledger.RollAgain] is due, or zero.
	Due time.Time
}

var errBadRoll = errors.New("the roll has panicked")

// Roll is a command that panics one time in three.
func (l *Ledger) Roll(e raft.Entry, r Roll) (struct{}, error) {
	index, at := uint64(e.Index), uint64(e.Time.UnixNano())
	cause := [rolls]uint64{onOtherCommands: l.Dice.Hash, onIndex: index, onTime: at, onAll: l.Dice.Hash ^ index ^ at}[r]
	l.Dice.Hash = checkers.Mix(l.Dice.Hash + index + at)
	if r == onAll {
		// The alarm is due at once, so it races with the rest of the burst.
		l.Dice.Due = e.Time
	}
	if checkers.Mix(cause+1)%3 == 0 {
		panic(errBadRoll)
	}
	return struct{}{}, nil
}

// NextRoll returns when [Ledger.RollAgain] is due.
func (l *Ledger) NextRoll() time.Time { return l.Dice.Due }

// RollAgain is an alarm that panics one time in three.
func (l *Ledger) RollAgain(e raft.Entry) {
	_, _ = l.Roll(e, onAll) // Roll returns no error
	l.Dice.Due = time.Time{}
}

// ReportPanic fails the history if the application panics while it applies e, and lets the panic go on. Defer it, with
// the result of [Program.StateMachine].
func ReportPanic(observer fsm.StateMachine, e raft.Entry) {
	value := recover()
	if value == nil {
		return
	}
	s := observer.(*state)
	s.run.mu.Lock()
	defer s.run.mu.Unlock()
	s.run.failf(noRequestStopsAMember, "%s panics at entry %d of %s: %v", s.id, e.Index, s.group, value)
	panic(value)
}

// keepRolling keeps sending bursts of rolls to one group, each through any machine and in any way.
func (r *run) keepRolling(ctx context.Context, d dice) {
	for ; ctx.Err() == nil; r.pause(d.upTo(12 * time.Second)) {
		g := pick(d, r.live())
		if g == nil {
			continue
		}
		for range pick(d, []int{2, 4, 8}) {
			m, arg := r.anywhere(d), pick(d, []Roll{onOtherCommands, onIndex, onTime, onAll})
			way, after := pick(d, []string{throughCluster, throughSubmit, inSession}), d.upTo(5*time.Millisecond)
			if m != nil {
				r.spawn(func() {
					r.pause(after)
					r.sendRoll(g, m, way, arg)
				})
			}
		}
	}
}

// These are the ways in which a roll is sent. The last two need a machine that has a replica.
const (
	throughCluster = "through the cluster"
	throughSubmit  = "through Submit"
	inSession      = "in a session"
)

func (r *run) sendRoll(g *group, m *machine, way string, arg Roll) {
	ctx, cancel := context.WithTimeout(context.Background(), clientTimeout)
	defer cancel()
	system, name, n := r.system.(Atomic), g.alias, r.member(m, g)
	if n == nil {
		way = throughCluster
	}
	var err error
	r.unlocked(func() {
		switch way {
		case throughCluster:
			err = system.Roll(ctx, m.ID, name, arg)
		case throughSubmit:
			err = submit(ctx, n, system.EncodeRoll(arg))
		case inSession:
			err = applyInSession(ctx, n, system, arg)
		}
	})
	switch {
	case err == nil:
		r.Counts["rolls that passed"]++
	case strings.Contains(err.Error(), "panic"):
		r.Counts["rolls that panicked "+way]++
	}
}

func submit(ctx context.Context, n *node.Node, cmd []byte) error {
	done := make(chan error, 1)
	n.Submit(cmd, func(_ node.Result, err error) { done <- err })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func applyInSession(ctx context.Context, n *node.Node, system Atomic, arg Roll) error {
	session, err := n.NewSession(ctx)
	if err != nil {
		return err
	}
	result, err := session.Apply(ctx, system.EncodeRoll(arg))
	if err == nil {
		err = system.RollResult(result.Value)
	}
	return errors.Join(err, session.Close(ctx))
}
