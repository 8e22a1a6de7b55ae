package mistakes

import (
	"fmt"
	"slices"
	"strings"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/raft"
)

// These are the invariants' numbers and titles in docs/internals/INVARIANTS.md.
const (
	neverMix      = "I45 lives never mix"
	keepsData     = "I46 no repair erases data"
	makesProgress = "I47 a majority with its data goes on"
	namesCause    = "I48 who stops names the cause"
	knowsOwn      = "I49 a member knows its own group"
)

// waitLimit is the timeout of await. It is several times as long as any recovery takes.
const waitLimit = 60 * election

// position identifies a log entry even if the group has forked. It combines the log index with the random ID that the
// group got at bootstrap.
type position struct {
	life  uint64
	index raft.Index
	// recovered is true if a minority continued this log with ResetPeers. The other voters may have different entries
	// at the same indexes.
	recovered bool
}

func (w *world) check(ok bool, invariant, format string, args ...any) {
	if ok {
		return
	}
	var b strings.Builder
	fmt.Fprintf(&b, format, args...)
	for _, m := range w.running() {
		s := m.member.Status()
		fmt.Fprintf(&b, "\n    m%d at %s: %+v, last %v, life %x, %v, mismatched %v, refused %v", m.index,
			m.Addr, s.Situation, s.Last, m.life(), s.Configuration, s.MismatchedPeers, s.Refused)
	}
	w.Fail(invariant, b.String())
}

// checkApplied checks that the logs of separately bootstrapped groups never mix (invariant I45). A command must have
// the same predecessor on every member that applies it. Within one group, all members must apply the same command at
// each index. checkApplied also records the command as acknowledged.
func (w *world) checkApplied(m *machine, command uint64) {
	if w.precedesRecoveries(command) {
		return
	}
	at := position{m.state.Configuration.Life, m.state.Last.Index, slices.Contains(w.forked, m)}
	last := uint64(0)
	if n := len(m.state.commands); n > 0 {
		last = m.state.commands[n-1]
	}
	if w.fleet != nil {
		w.fleet.checkLife(m, at.life)
	}
	before, seen := w.previous[command]
	w.check(!seen || before == last, neverMix, "m%d applies %d after %d, another member after %d",
		m.index, command, last, before)
	other, seen := w.applied[at]
	w.check(!seen || other == command, neverMix, "m%d applies %d at %v, another member %d", m.index,
		command, at, other)
	w.previous[command], w.applied[at], w.acked[command] = last, command, at.life
}

// checkErased checks I46: a member may remove an acknowledged command from its disk only if its snapshot still has
// that command. Disks that the operator wipes are exempt.
func (w *world) checkErased(m *machine, removed []uint64) {
	for _, command := range removed {
		_, acked := w.acked[command]
		w.check(!acked || slices.Contains(m.disk.snapshot.commands, command), keepsData,
			"m%d erases the acknowledged command %d", m.index, command)
	}
}

// checkUnited checks that m never mistakes a peer of its own group for an outsider (invariant I49), even if a downgrade
// has changed the group's random ID. It applies once all machines are in one group.
func (w *world) checkUnited(m *machine) {
	if w.united {
		refused := m.member.Status().MismatchedPeers
		w.check(len(refused) == 0, knowsOwn, "m%d takes %v for another group", m.index, refused)
	}
}

func (w *world) await(invariant, what string, ok func() bool) {
	for end := w.Now() + waitLimit; !ok(); w.RunUntil(w.Now() + heartbeat) {
		w.check(w.Now() < end, invariant, "not within %v: %s", waitLimit, what)
	}
}

func (w *world) awaitLeader(life uint64) *machine {
	w.await(makesProgress, "the group has a leader", func() bool { return w.leader(life) != nil })
	return w.leader(life)
}

// awaitWhole waits until every voter can vote again and applies new commands. It returns the leader's configuration.
func (w *world) awaitWhole(life uint64) (conf raft.Configuration) {
	var command uint64
	w.await(makesProgress, "every voter counts, and applies commands", func() bool {
		l := w.awaitLeader(life)
		conf = l.member.Status().Configuration
		whole := !slices.ContainsFunc(conf.Voters, func(p raft.Peer) bool {
			m := w.machine(p.ID)
			return conf.Incarnation(p.ID) != m.disk.hard.Incarnation ||
				m.state.Configuration.Index != conf.Index || !slices.Contains(m.state.commands, command)
		})
		command = l.write()
		return whole
	})
	return conf
}

// recover checks the group after an operator's mistake, and repairs it by the documented procedure. Its argument is the
// configuration from before the mistake. It reports whether the group works again.
func (w *world) recover(before *raft.Configuration) bool {
	w.calm()
	w.pass(3 * election)
	intact := 0
	for _, p := range before.Voters {
		if before.Counts(p.ID, w.machine(p.ID).disk.hard.Incarnation) {
			intact++
		}
	}
	life := before.Life
	if w.Excuse(checkers.LostMajority, 2*intact <= len(before.Voters)) {
		w.pass(10 * election)
		if w.leader(0) == nil {
			w.count("the group stops")
			w.await(namesCause, "members with data say why nobody leads", func() bool {
				return w.leader(0) != nil || !slices.ContainsFunc(w.running(), (*machine).unexplained)
			})
			return false
		}
		w.count("another life begins")
		life = w.leader(0).life()
		w.check(life == before.Life || w.Excuse(checkers.SecondFounding, w.mayBootstrap), neverMix,
			"empty members have founded another group, although none has BootstrapIfEmpty")
	}
	w.rebuildOthers(life)
	w.awaitWhole(life)
	kept, lost := w.awaitLeader(life).state.commands, 0
	for command, in := range w.acked {
		if in == life && !slices.Contains(kept, command) {
			lost++
		}
	}
	w.check(lost == 0, keepsData, "the group has lost %d acknowledged commands", lost)
	return true
}

// unexplained reports whether m is an intact voter whose status gives no reason for the lack of a leader. Valid reasons
// are peers from another group, and voters that have lost their data.
func (m *machine) unexplained() bool {
	s := m.member.Status()
	return s.Configuration.Founded() && s.Role != core.Learner &&
		len(s.MismatchedPeers)+len(s.NoVote) == 0
}

// rebuildOthers repairs a forked group by keeping only the fork with the given ID. It wipes and restarts that fork's
// voters that have joined another fork, and permanently stops all non-voters.
func (w *world) rebuildOthers(life uint64) {
	conf := w.awaitLeader(life).member.Status().Configuration
	for _, m := range w.running() {
		if !conf.IsVoter(m.ID) {
			// An accidentally bootstrapped one-voter group must stop serving when the original group requests its vote.
			// Learners and empty machines never send that request.
			asksForVotes := m.life() != 0 && m.situation.Role != core.Learner
			w.check(len(conf.Voters) > 1 || !asksForVotes, namesCause,
				"a lone founder serves beside its old group")
			m.gone = true
			m.stop()
			continue
		}
		w.await(namesCause, "a member follows, or stops, and both sides say why", func() bool {
			s, l := m.member.Status(), w.awaitLeader(life).member.Status()
			return s.Configuration.Life == life || (s.Role != core.Leader && len(s.MismatchedPeers) > 0 &&
				slices.Contains(l.MismatchedPeers, m.ID))
		})
		if m.life() != life {
			w.count("a member is refused")
			m.wipe(true)
			m.start()
		}
	}
}
