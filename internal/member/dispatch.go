package member

import (
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/raft"
)

// Dispatch stores the Raft core's next output in o, and has the host execute it. It returns false if there was no
// output, which ends the current iteration of the event loop.
func (m *Member[C]) Dispatch(now time.Duration, o *core.Output) bool {
	if m.shortcuts.Drained || !m.take(o) {
		m.endTurn(o)
		return false
	}
	// Publish the lease before sending messages. If the leader has given up its lease, lease reads and leader-only
	// tasks must stop before a message lets another member take over.
	m.Readable.Publish(&o.Readable)
	m.updateTenure(o)
	if m.hooks.Output != nil {
		m.hooks.Output(o)
	}
	if o.Write.Seq != 0 {
		m.host.Write(o.Write)
	}
	m.host.Send(o.Messages)
	for _, f := range o.Fetches {
		m.host.Fetch(f)
	}
	if o.SituationChanged {
		m.changeSituation(now, o)
	}
	m.apply(now, o)
	if o.Trial != nil {
		m.host.Try(o.Trial)
	}
	if o.Install != nil {
		m.host.Install(*o.Install)
	}
	if o.Save {
		m.host.Offer()
	}
	if o.SaveForGap {
		m.host.SaveForGap()
	}
	if o.Skip.Index != 0 {
		m.host.Skip(o.Skip)
	}
	if o.MakeRoom {
		m.onDiskFull()
	}
	for _, r := range o.Reads {
		m.finishReads(now, r)
	}
	m.finishAdmin(now, o)
	return true
}

func (m *Member[C]) take(o *core.Output) (found bool) {
	found, m.shortcuts = m.core.TakeWithShortcuts(o)
	return found
}

func (m *Member[C]) endTurn(last *core.Output) {
	// The applied index can advance without any output from the Raft core. Recheck whether it now allows the
	// application's leader-only tasks to start.
	m.updateTenure(last)
	m.discardInstalled()
	m.finishResets()
	m.Awaits.set(m.shortcuts)
	m.shortcuts = core.Shortcuts{}
}

// changeSituation passes a change of role, term or leader on to the applier and to [Hooks].Situation.
func (m *Member[C]) changeSituation(now time.Duration, o *core.Output) {
	m.applying.Leads, m.applying.Cause = 0, o.Cause
	if o.Situation.Role == core.Leader {
		m.applying.Leads = o.Situation.Term
	}
	if m.hooks.Situation != nil {
		m.hooks.Situation(now, o.Situation, o.Cause)
	}
}

// apply passes o's committed entries, their waiting callers, and any snapshot to restore to the applier.
func (m *Member[C]) apply(now time.Duration, o *core.Output) {
	w := &m.applying
	kept := w.Keep
	m.commands.OnOutput(o, w)
	if o.Restore != nil {
		w.Restore = m.restoration(o.Restore.Last)
	}
	if w.Empty() && !o.SituationChanged && kept == w.Keep {
		return
	}
	m.host.Apply(now, w)
	w.Waiters, w.Late = emptied(w.Waiters), emptied(w.Late)
	w.Entries, w.Restore, w.Cause = nil, nil, nil
}

func (m *Member[C]) restoration(last raft.LogID) *apply.Restoration {
	r := m.installed.Take(last)
	invariant.Check(r != nil, "only a snapshot that was installed is restored",
		uint64(last.Term), uint64(last.Index))
	return &apply.Restoration{Reader: r, Done: func() { m.host.Restored(r) }}
}

// discardInstalled closes the snapshots that were downloaded from other members, but that the Raft core has decided not
// to restore.
func (m *Member[C]) discardInstalled() {
	for _, r := range m.installed.Rest() {
		m.host.Discard(r)
	}
}

// finishAdmin reports the outcomes of membership changes and leadership transfers to the admin server.
func (m *Member[C]) finishAdmin(now time.Duration, o *core.Output) {
	if len(o.Changes)+len(o.Transfers) > 0 && m.hooks.AdminDecided != nil {
		m.hooks.AdminDecided(now, o.Changes, o.Transfers)
	}
	for i := range o.Changes {
		m.admin.Changed(&o.Changes[i])
	}
	for i := range o.Transfers {
		m.admin.Transferred(&o.Transfers[i])
	}
}
