package matrix

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/test/internal/table"
)

// isPossible reports whether the harm to the machines leaves a safe way to do the operation. Where the
// library's rules are stricter, the cell needs an excuse.
func (w *world) isPossible() bool {
	op := w.operation
	switch {
	case !w.hasMajority(w.founders(), absent) || !w.hasMajority(w.votersAfterwards(), absent):
		return false
	case op.needsCommands && !w.hasMajority(w.founders(), absent|full):
		return false
	case op.joins == 1 && w.newcomer.suffers(unsuitable):
		return false
	}
	return !w.subject.suffers(op.blockedBy)
}

// votersAfterwards returns the voters that the operation leads to. Of two empty machines, the spare is always sound.
func (w *world) votersAfterwards() []*machine {
	op := w.operation
	voters := slices.DeleteFunc(w.founders(), func(m *machine) bool { return m == w.subject && op.leaves })
	if op.joins > 0 {
		voters = append(voters, []*machine{w.newcomer, w.spare}[op.joins-1])
	}
	return voters
}

// hasMajority reports whether a majority of the voters is free of the given harms, and includes a machine that can lead.
func (w *world) hasMajority(voters []*machine, excluded harm) bool {
	working := slices.DeleteFunc(slices.Clone(voters), func(m *machine) bool {
		hasNoData := m.isRetired.Load() || (m == w.subject && w.operation.subject == emptied)
		// A full machine that lacks a command can store no later entry; see fullVoterLacksCommand.
		return hasNoData || m.suffers(excluded) || (m.suffers(full) && w.lacksEntries(m))
	})
	canLead := func(m *machine) bool { return !m.isWitness && !m.suffers(stalled) }
	return 2*len(working) > len(voters) && slices.ContainsFunc(working, canLead)
}

// lacksEntries reports whether the log of one of a machine's groups has been shorter than that of another member for a second.
func (w *world) lacksEntries(m *machine) bool {
	last := func(m *machine, group string) raft.Index {
		if n := w.member(m, group); n != nil {
			return n.Status().Last
		}
		return 0
	}
	longest := map[string]raft.Index{}
	for _, g := range w.groups {
		for _, other := range w.running() {
			longest[g] = max(longest[g], last(other, g))
		}
	}
	time.Sleep(time.Second)
	return slices.ContainsFunc(w.groups, func(g string) bool { return w.member(m, g) != nil && last(m, g) < longest[g] })
}

// judgeEffect is called when the operation has reported success.
func (w *world) judgeEffect() {
	if w.operation.do == nil || w.operation.effect(w) == nil {
		return
	}
	time.Sleep(lateNews)
	if err := w.operation.effect(w); err != nil {
		w.Raise(lied, "%v", err)
	}
}

// judgeProgress is called while the condition still lasts.
func (w *world) judgeProgress(o outcome) {
	if o.last == nil {
		return
	}
	health := w.health()
	w.Note("health: %v", health)
	if o.isPossible {
		w.Raise(stuck, "%v; health: %v", o.last, health)
	}
	_, waited := errors.AsType[table.GaveUp](o.first)
	if (waited || errors.Is(o.first, context.DeadlineExceeded)) && !w.namesCondition(health) {
		w.Raise(mute, "%v; health: %v", o.last, health)
	}
}

// namesCondition reports whether a health report names a harmed machine, or has the condition's sign.
func (w *world) namesCondition(h healthReport) bool {
	if sign := w.condition.sign; sign != "" && regexp.MustCompile(sign).MatchString(h.String()) {
		return true
	}
	return slices.ContainsFunc(w.machines, func(m *machine) bool { return m.suffers(anyHarm) && strings.Contains(h.String(), string(m.id)) })
}

func (w *world) judgeRepetition(o outcome) {
	if o.isPossible && o.first != nil && o.last == nil {
		w.Raise(repeated, "%v", o.first)
	}
}

// judgeService is called after the operation, if the first group could accept writes without that operation.
func (w *world) judgeService() {
	// An operator who removes a voter without a replacement gets the majority that remains.
	isShrunk := w.operation.leaves && w.operation.joins == 0
	if isShrunk && !w.hasMajority(w.votersAfterwards(), full|stalled) {
		return
	}
	if err := w.checkCommits(); err != nil {
		w.Raise(broke, "%v; health: %v", err, w.health())
	}
}

// checkCommits returns an error unless some machine acknowledges a write to the first group soon.
func (w *world) checkCommits() error {
	try := 0
	return w.Eventually(20*time.Second, "a write", func(context.Context) error {
		try++
		running := w.running()
		return w.write(running[try%len(running)], firstGroup, 0, 3*time.Second)
	})
}

// judgeRecovery requires a clean health report after the end of the condition.
func (w *world) judgeRecovery() {
	isClean := func(context.Context) error { return w.checkHealth() }
	// The manual says that a rebalance cleans up after moves that have failed.
	if w.setup.layer == hosts && w.Eventually(bound/2, "the health report", isClean) != nil {
		w.Note("a rebalance for %v: %v", w.health(), w.Within(bound, "a rebalance", w.rebalance))
	}
	if err := w.Eventually(bound, "the health report", isClean); err != nil {
		w.Raise(unclean, "%v", err)
	}
}

// judgeStates compares the state of every member with the acknowledged writes.
func (w *world) judgeStates() {
	for _, g := range w.groups {
		for _, p := range w.configuration(g).Members() {
			m := w.machine(p.ID)
			if m.isWitness || m.isRetired.Load() {
				continue
			}
			err := w.checkState(m, g)
			switch {
			case errors.Is(err, table.ErrWrongState):
				w.Raise(lost, "%v", err)
			case err != nil && lists(w.configuration(g), m): // a cluster may have moved the replica meanwhile
				w.Raise(unclean, "%s can't read %s: %v", m.id, g, err)
			}
		}
	}
}

func (w *world) checkState(m *machine, group string) error {
	var marks []string
	begun := time.Now()
	err := w.Eventually(30*time.Second, "a read", func(ctx context.Context) (err error) {
		marks, err = w.read(ctx, m, group)
		return err
	})
	if err != nil {
		return err
	}
	return w.writes.Check(group, string(m.id), marks, begun)
}
