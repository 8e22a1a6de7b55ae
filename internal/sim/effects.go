package sim

import (
	"time"

	"github.com/jraft-go/jraft/internal/core"
	decide "github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/storage"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// effects implements member.Host for the simulator. It performs the I/O that a member requests, such as writes and
// sends, each with its own simulated delay.
type effects struct{ *member }

// Write implements member.Host.
func (e effects) Write(w logmanager.Write) {
	if w.Truncate > 0 {
		e.c.report.Cuts++
	}
	if w.Compact > 0 {
		e.c.report.Snapshots.Compactions++
	}
	if w.Reset.Index > 0 {
		e.c.report.Snapshots.Resets++
	}
	if w.Reset.Index > 0 && e.Status.Role == core.Leader && w.Reset == e.Status.Snapshot.Configuration.SkipTo {
		e.c.report.Snapshots.Skips++
		e.c.interruptGap(e.member)
	}
	if w.Rewind {
		e.c.report.Snapshots.Rewinds++
	}
	e.checkEntryTimes(w.Entries)
	if e.host != nil {
		e.writeShared(w)
		return
	}
	e.disk.Write(w)
}

// Send implements member.Host.
func (e effects) Send(msgs []raft.Message) {
	for i := range msgs {
		e.send(&msgs[i])
	}
}

// Fetch implements member.Host.
func (e effects) Fetch(f core.Fetch) { e.disk.Fetch(e.limitFetch(f)) }

// Apply implements member.Host.
func (e effects) Apply(_ time.Duration, w *apply.Work) {
	e.checkApplyBudget(w.Entries)
	e.applyQueue.Add(w)
	e.applyNext()
}

// Install implements member.Host.
func (e effects) Install(i core.Install) { e.snapshots.Install(i) }

// Restored implements member.Host.
func (e effects) Restored(r snapshot.Reader) {
	// Close the snapshot, unless the member has crashed, which has already closed its files.
	if e.up() {
		e.Discard(r)
	}
}

// Try implements member.Host.
func (e effects) Try(t *message.Trial) {
	e.trials = append(e.trials, t)
	e.applyNext()
}

// Discard implements member.Host.
func (e effects) Discard(r snapshot.Reader) { e.snapshots.Close(r) }

// Offer implements member.Host.
func (e effects) Offer() { e.snapshots.Offer() }

// Skip implements member.Host.
func (e effects) Skip(to raft.LogID) { e.snapshots.Skip(to) }

// SaveForGap implements member.Host.
func (e effects) SaveForGap() { e.snapshots.MakeRoom() }

// MakeRoom implements member.Host.
func (e effects) MakeRoom() {
	e.c.check(e.host == nil || e.askedToShed, storage.Bounded,
		"m%d of %s takes a snapshot to make room, and its host has not asked it to", e.Index, e.label)
	e.snapshots.MakeRoom()
}

// MadeRoom implements member.Host.
func (e effects) MadeRoom(now time.Duration) {
	e.askedToShed = false
	e.inputs++
	e.host.shedding.Done(now, e.label)
	e.host.s.count("a group sheds entries")
}

// SetTenure implements member.Host.
func (e effects) SetTenure(t decide.Tenure) {
	e.tenure = t
	e.endTenure()
}
