// Package roster knows who a member's peers are, where they are, and what each may ask for.
//
// Raft assumes that a message comes from a member of the same group, and that a member can be reached by its ID. Operators
// break both assumptions: they reuse names and addresses, copy directories, and force recoveries. So every message passes
// this package before Raft sees it:
//
//	View.Admit       is the sender in this group?       group_identity.go, other_deployments.go, copies.go
//	View.Authorize   may the sender ask for this?       unknown_peers.go
//	View.Address     where does the answer go?          addresses.go, copies.go
//
// The package never appends an entry, sends entries, or starts an election. [Member] lists all that it can cause.
package roster

import (
	"errors"
	"time"

	"github.com/jraft-go/jraft/internal/core/addresses"
	"github.com/jraft-go/jraft/internal/core/raftlog"
	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/prefetch"
	"github.com/jraft-go/jraft/raft"
)

// ErrHigherTerm is why a member steps down when a peer has a later term.
var ErrHigherTerm = errors.New("a higher term was seen")

// Identity is what a member was told at its start about itself and its group.
type Identity struct {
	Cluster string
	Group   raft.GroupID
	ID      raft.PeerID
	// Addr is the address of this process. An address in the configuration takes precedence.
	Addr string
	// AddrIsExact is set if the group stores Addr as this member's address, so that a difference proves a move; see copies.go.
	AddrIsExact bool
	// LastServed is the value of [Roster.Served] from the member's previous run, or zero if the caller has not stored it.
	LastServed Served
	// Foreign is set if the group includes members of another Raft library; see [Ability].
	Foreign bool
	// Peers is the member list given at startup. It may be older or newer than the configuration in the log.
	// Peers.Origin identifies the group.
	Peers raft.Configuration
	// Origin, if nonzero, restricts which group this member may join while it has no data. It must equal the group's
	// origin, a checksum of the group's initial peers.
	Origin uint32
	// NeverFounds is set if this member may not bootstrap a group, whatever an earlier start was allowed to do. While it has
	// no data, its vote in the group's first election counts only if all voters agree.
	NeverFounds bool
	// StrictMembership makes this member reject any leader or candidate that it can't confirm to be a voter. It has no
	// effect while the member has no data; see unknown_peers.go.
	StrictMembership bool
	// Witness is set if this member has no state machine; see the core's witness.go. A witness has no Version or Schema, and
	// CatchUpBytes limits the log that it keeps for the other voters.
	Witness bool
}

// Member is the member in which a [Roster] runs.
type Member interface {
	// Leader returns the leader that the member knows, or "".
	Leader() raft.PeerID
	// HeardLately reports whether the member leads, or has heard a leader within an election timeout.
	HeardLately() bool
	// Removed reports whether the member knows that it was removed.
	Removed() bool
	// LeftOut reports whether the member was probably removed, because a voter has sent a newer configuration without it.
	LeftOut() bool
	// ChangingAddr returns the address of a peer that this leader is adding or removing.
	ChangingAddr(id raft.PeerID) (addr string, ok bool)
	// Keeps reports whether this leader sends a peer its log, and is not removing that peer.
	Keeps(id raft.PeerID) bool

	// SendAt sends a message in the current term. If addr is empty, it goes to the peer's known address.
	SendAt(to raft.PeerID, addr string, body raft.Body)
	// StepDown makes the member a follower without a leader, in the given term.
	StepDown(term raft.Term, cause error)
	// Discard removes the entries of a failed bootstrap, from the given index on.
	Discard(from raft.Index)
	// RenewIncarnation gives the member's data directory a new ID, so that its vote no longer counts.
	RenewIncarnation()
	// RefusedCandidate reports that a candidate with a shorter log was refused.
	RefusedCandidate(id raft.PeerID)
	// Found reports that a silent peer has answered at another address.
	Found(id raft.PeerID)
}

// Roster is what a member has learned about its peers from their messages.
type Roster struct {
	times times

	// contacts records when each peer has last sent a message; see contacts.go.
	contacts []peerContact

	// addresses holds the peer addresses that don't come from the log; see addresses.go.
	addresses addresses.Book
	// searchAt is when this member next tries to reach unresponsive peers at alternative addresses.
	searchAt time.Duration
	// move records whether this member has moved, or is a copy; see copies.go.
	move ownMove

	// mismatches lists peers that are, or may be, in a separately bootstrapped group with this group's name; see group_identity.go.
	mismatches []mismatch
	// originCheck keeps an empty member out of another deployment; see other_deployments.go.
	originCheck inquiry
	// peersOrigin is the origin of the group that runs at the addresses in Identity.Peers, or 0 if originCheck has not found it.
	peersOrigin uint32
	// foundedOrigin is the origin in the last answer of one of Identity.Peers whose group has had a leader, or 0.
	foundedOrigin uint32
	// doubtSentAt is when this member last told a leader that it can't prove its group, or 0.
	doubtSentAt time.Duration

	// peerCheck asks the voters about an unknown peer that tries to lead; see unknown_peers.go. It is reset on contact with a
	// leader, or once the answers justify rejecting the peer.
	peerCheck inquiry
	// answered lists the voters that have answered peerCheck. A voter that has lost its data does not count.
	answered []raft.PeerID
	// told is the newest configuration in any answer.
	told toldConfiguration
	// acceptedUnknown is the last peer that this member accepted as a leader or candidate without being able to confirm
	// that the peer is a voter.
	acceptedUnknown raft.PeerID
	// outsiderTermAt is the earliest time at which a message from a non-voter may again make this leader step down.
	outsiderTermAt time.Duration
	// refused lists peers whose messages this member has rejected, up to a fixed number of peers. refusals counts all
	// rejected messages.
	refused  []Refused
	refusals uint64

	// survivors and conflict protect writes from a forced recovery; see surviving_writes.go.
	survivors []Survivor
	conflict  conflict
}

// times holds the durations of this package.
type times struct {
	election, heartbeat time.Duration
	// contact is how long a peer's last message counts as recent.
	contact time.Duration
	// removedPause is the time between two questions of a removed member.
	removedPause time.Duration
	// outsiderTerm rate-limits how often messages from non-voters can make this leader step down. It keeps a faulty
	// peer from causing constant elections.
	outsiderTerm time.Duration
	// mismatch is how long a peer from another group stays in Status.MismatchedPeers after its last message. It spans
	// at least two vote requests, so a peer that keeps campaigning stays listed.
	mismatch time.Duration
	// doubt is the same for Status.DoubtedPeers and Status.DoubtingPeers. It spans two of the rare heartbeats that an idle leader
	// sends to a silent follower.
	doubt time.Duration
	// inquiry is how long a member waits for the voters to vouch for an unknown leader or candidate. Running voters
	// would have answered by then, or elected a leader. An empty member waits as long for an answer from Options.Peers.
	inquiry time.Duration
	// search is how long a peer must be silent before this member tries alternative addresses for it, and also the time
	// between attempts. The wait keeps a healthy group from dialing outdated addresses.
	search time.Duration
}

// Retime sets the member's timeouts, from which the roster's own durations derive.
func (r *Roster) Retime(election, heartbeat, contact, removedPause, probe time.Duration) {
	r.times = times{
		election: election, heartbeat: heartbeat, contact: contact, removedPause: removedPause,
		outsiderTerm: OutsiderPause * election, mismatch: 5 * election, inquiry: 4 * election, search: election / 2,
		doubt: 2 * probe,
	}
}

// ConfirmAll records that the operator has named every address, so that none is unconfirmed; see copies.go.
func (r *Roster) ConfirmAll() { r.move.isConfirmed = true }

// LearnedAddrs returns how many addresses were learned from messages.
func (r *Roster) LearnedAddrs() int { return r.addresses.Len() }

// Footprint adds the memory that a turn reads to l.
func (r *Roster) Footprint(l *prefetch.List, leads bool) {
	prefetch.AddSlice(l, r.contacts)
	if !leads {
		r.addresses.Footprint(l)
	}
}

// Facts describe a member at one moment. A [View] copies them, so no method of [Member] may change them, and a view must not
// outlive the input for which it was made. Whatever such a method can change, such as the leader or the log, is not a fact.
type Facts struct {
	Now time.Duration
	// Slack is how much longer than usual a reply may take under the current load.
	Slack time.Duration
	// WasMember is set if any configuration has contained the member, and WasCurrent once it has caught up with a leader.
	WasMember, WasCurrent bool
}

// View is a [Roster] together with its member at one moment. It must not be stored.
type View struct {
	*Roster
	o                     *Identity
	log                   *raftlog.Log
	member                Member
	now, slack            time.Duration
	wasMember, wasCurrent bool
}

// In returns the view of r for one input of a member.
func (r *Roster) In(m Member, o *Identity, log *raftlog.Log, f Facts) *View {
	return &View{r, o, log, m, f.Now, f.Slack, f.WasMember, f.WasCurrent}
}

// Start checks whether the member has moved, and plans the first search for its peers.
func (v *View) Start() {
	v.searchAt = v.now + v.times.search
	v.recallServed()
	v.noteOwnMove()
}

// Admit reports whether m, which is addressed to this member, comes from its group. It records what m says about its sender.
func (v *View) Admit(m *raft.Message) bool {
	if !v.can(Envelopes) {
		m.Envelope = envelope.Envelope{}
	}
	// The library's transports refuse such a peer at the handshake, but a program's own transport may have none.
	if m.Envelope.IsTooOld() {
		return v.DropMessage(m.From, envelope.TooOld)
	}
	v.noteContact(m)
	if !v.checkIdentity(m) {
		return false
	}
	v.confirmAddresses(m)
	v.tellRecovery(m)
	return true
}

// Receive handles the messages about membership and addresses, which belong to no term. It reports whether m is one.
func (v *View) Receive(m *raft.Message) bool {
	switch b := m.Body.(type) {
	case *message.AskMembers:
		v.onAskMembers(m.From, b)
	case *message.Members:
		v.onMembers(m, b)
	case *message.Locate:
		v.onLocate(m.From, b)
	case *message.Located:
		v.onLocated(m, b)
	case *message.Hello:
	default:
		return false
	}
	return true
}

func (v *View) configuration() *raft.Configuration { return v.log.Configuration() }

func (v *View) leads() bool { return v.member.Leader() == v.o.ID }

func (v *View) send(to raft.PeerID, body raft.Body) { v.member.SendAt(to, "", body) }

func (v *View) isMember() bool {
	_, member := v.configuration().Peer(v.o.ID)
	return member
}

// votes reports whether this member is a voter with the data directory that the configuration records.
func (v *View) votes() bool {
	conf := v.configuration()
	return conf.IsVoter(v.o.ID) && conf.Counts(v.o.ID, v.log.Incarnation())
}

// isUnlisted reports whether this member is a voter whose vote does not count.
func (v *View) isUnlisted() bool { return v.configuration().IsVoter(v.o.ID) && !v.votes() }

// eachVoter calls f for every other voter.
func (v *View) eachVoter(f func(raft.PeerID)) {
	conf := v.configuration()
	for _, p := range conf.Members() {
		if p.ID != v.o.ID && conf.IsVoter(p.ID) {
			f(p.ID)
		}
	}
}
