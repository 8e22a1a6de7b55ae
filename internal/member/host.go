package member

import (
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// Host carries out what a [Member] wants done. Its methods only start the work: they don't wait,
// and keep no slice. The outcomes come back as [Inputs] of a later turn.
type Host interface {
	// Write appends to the log, after all earlier writes.
	Write(w logmanager.Write)
	// Send sends messages, which may be lost.
	Send(msgs []raft.Message)
	// Fetch reads old entries from the log.
	Fetch(f core.Fetch)
	// Apply adds to the applier's queue, see [apply.Work.Add].
	Apply(now time.Duration, w *apply.Work)

	// Install fetches a snapshot of another member, instead of any before.
	Install(i core.Install)
	// Restored closes an installed snapshot that the applier is done with. The applier calls it.
	Restored(r snapshot.Reader)
	// Discard closes an installed snapshot that is not needed.
	Discard(r snapshot.Reader)
	// Offer takes a snapshot that a follower can install.
	Offer()
	// MakeRoom takes a snapshot because the log needs room.
	MakeRoom()
	// MadeRoom records that the member has dropped what it could, as [Inputs].Shed asked.
	MadeRoom(now time.Duration)

	// SetTenure begins, renews or ends the tenure. When it returns, the work of a tenure that has
	// ended must have been told to stop.
	SetTenure(t Tenure)
}

// Hooks let a host log, measure and check a turn. Each may be nil.
type Hooks struct {
	// Output sees an output of the core before it is carried out.
	Output func(o *core.Output)
	// Situation sees another role, term or leader, before any call fails because of it.
	Situation func(now time.Duration, s core.Situation, cause error)
	// Reads sees the core's answer to a group of reads, before their callers do.
	Reads func(now time.Duration, group []*Read, answer core.ReadReady)
	// FetchFailed sees an error that the member survives: the peer gets a snapshot instead.
	FetchFailed func(peer raft.PeerID, err error)

	// AdminAccepted sees a task before the core does, and may amend it.
	AdminAccepted func(t AdminTask) AdminTask
	// AdminStarted sees a task after the core has taken it.
	AdminStarted func(now time.Duration, t AdminTask)
	// AdminDecided sees the core's decisions before the callers do, and may amend them.
	AdminDecided func(now time.Duration, changes []core.Changed, transfers []core.Transferred)
}
