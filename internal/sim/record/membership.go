package record

import (
	"github.com/jraft-go/jraft/internal/message"
)

// Membership counts changes of the membership and of leadership in a run.
type Membership struct {
	Kinds [message.EditReplace + 1]int // requested edits, by kind

	// Done counts the membership changes that succeeded. The next fields count the other outcomes.
	Done      int
	Refused   int // changes refused at once
	Lagged    int // changes whose new voter did not catch up
	Withdrawn int // changes that all callers abandoned before anything was appended
	Failed    int // changes whose leader stepped down before anything was appended
	Unknown   int
	Inherited int // joint configurations that a later leader completed

	// The Crashed fields count the leaders that crashed during each stage of a membership change, or during a
	// leadership transfer.
	CrashedCatchingUp   int
	CrashedJoint        int
	CrashedLast         int
	CrashedTransferring int

	Transferred     int
	NotTransferred  int
	TransferUnknown int

	// The Call fields count the outcomes of membership changes and leadership transfers requested through an arbitrary
	// member.
	CallChanged     int
	CallRefused     int
	CallUnknown     int
	CallTransferred int
	// CallsRepeated counts the admin calls, such as membership changes, whose request reached the leader more than once
	// before the final reply, through retries or polling.
	CallsRepeated int

	Breaks int // ended connections that a member noticed
	// Suspicions counts how often a member noticed that the connection from its leader had closed.
	Suspicions  int
	Moves       int // machines that changed their address
	Unreachable int // messages to an address where nobody listens
	Lost        int // voters lost for good
	Retired     int // removed machines that were switched off
	// Unaware counts the removed members that never learned of their removal.
	Unaware int

	DisksLost     int // members that restarted with an empty directory
	LossesNoticed int // lost disks that a leader noticed
	// PutBack counts how often a member's data directory was rolled back to an older copy.
	PutBack int
}

// Add adds the counts of another run.
func (m *Membership) Add(o *Membership) {
	for i := range m.Kinds {
		m.Kinds[i] += o.Kinds[i]
	}
	for i, n := range o.all() {
		*m.all()[i] += *n
	}
}

func (m *Membership) all() []*int {
	return []*int{
		&m.Done, &m.Refused, &m.Lagged, &m.Withdrawn, &m.Failed, &m.Unknown, &m.Inherited,
		&m.CrashedCatchingUp, &m.CrashedJoint, &m.CrashedLast, &m.CrashedTransferring,
		&m.Transferred, &m.NotTransferred, &m.TransferUnknown,
		&m.CallChanged, &m.CallRefused, &m.CallUnknown, &m.CallTransferred, &m.CallsRepeated,
		&m.Breaks, &m.Suspicions, &m.Moves, &m.Unreachable, &m.Lost, &m.Retired,
		&m.Unaware, &m.DisksLost, &m.LossesNoticed, &m.PutBack,
	}
}
