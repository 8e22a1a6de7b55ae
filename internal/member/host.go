package member

import (
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// Host performs I/O for a [Member]. Its methods only start the work: they must not block, or retain a slice argument.
// The host later passes the results to [Member.Feed] as [Inputs].
type Host interface {
	// Write appends to the log, after all earlier writes.
	Write(w logmanager.Write)
	// Send sends messages, which may be lost.
	Send(msgs []raft.Message)
	// Fetch reads entries that are no longer in memory from the log.
	Fetch(f core.Fetch)
	// Apply adds work to the applier's queue. See [apply.Work.Add].
	Apply(now time.Duration, w *apply.Work)
	// Try has the applier try commands, after all the work that is in its queue. See [apply.Applier.TryCommands].
	Try(t *message.Trial)

	// Install fetches a snapshot from another member, and cancels any earlier install.
	Install(i core.Install)
	// Restored closes the reader of a downloaded snapshot. The applier calls it after it has restored or skipped the
	// snapshot.
	Restored(r snapshot.Reader)
	// Discard closes an installed snapshot that is not needed.
	Discard(r snapshot.Reader)
	// Offer starts creating a full snapshot, because a follower needs to install one.
	Offer()
	// SaveForGap starts the snapshot that [core.Output].SaveForGap asks for.
	SaveForGap()
	// Skip starts creating the snapshot that [core.Output].Skip asks for. The result is an input like that of Install.
	Skip(to raft.LogID)
	// MakeRoom takes a snapshot so that the log can be compacted to free space.
	MakeRoom()
	// MadeRoom reports that the member has compacted its log as far as possible, as the host requested with
	// [Inputs].Shed.
	MadeRoom(now time.Duration)

	// SetTenure sets the deadline for the application's leader-only tasks. If t is zero, it must cancel them before it
	// returns.
	SetTenure(t Tenure)
}

// Hooks are callbacks from the member's event loop, which a host uses for logs, metrics and checks. Each may be nil.
type Hooks struct {
	// Output is called with each output of the core, before the host executes it.
	Output func(o *core.Output)
	// Situation is called when the role, term or leader changes. It runs before the member fails any pending request
	// because of that change.
	Situation func(now time.Duration, s core.Situation, cause error)
	// Reads is called with the core's answer to a batch of reads, before their callers are notified.
	Reads func(now time.Duration, group []*Read, answer core.ReadReady)
	// FetchFailed is called when entries for a peer can't be read from the log. The peer gets a snapshot instead.
	FetchFailed func(peer raft.PeerID, err error)

	// AdminAccepted is called before an admin task is passed to the core, and may modify the task.
	AdminAccepted func(t AdminTask) AdminTask
	// AdminStarted is called after an admin task was passed to the core.
	AdminStarted func(now time.Duration, t AdminTask)
	// AdminDecided is called with the outcomes of admin tasks before their callers are notified, and may modify them.
	AdminDecided func(now time.Duration, changes []core.Changed, transfers []core.Transferred)
}
