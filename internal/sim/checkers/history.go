package checkers

import (
	"fmt"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// Member holds the checkers' records about one member of the simulated cluster.
type Member struct {
	Index int
	ID    raft.PeerID
	// Life is a counter that increases whenever the member boots or crashes.
	Life uint64
	// Current is the term, vote and log after the last write that the member requested.
	Current Shadow
	// Durable is the member's term, vote and log after the last write that is known to be on disk.
	Durable Shadow
	// Status is the member's status as of the last call of [History.Observe].
	Status core.Status

	// Witness is set if the member was started as a witness on its current data directory.
	Witness       bool
	witnessReport witnessReport

	// Hostile is set if the machine sends forged messages.
	Hostile bool
	// OtherPeers is set if the member was ever started with initial peers that differ from the group's.
	OtherPeers bool
	// startedAs is the incarnation (data directory ID) that the member had when it last started.
	startedAs uint64
	// proposed is the size of the commands that were proposed in this step.
	proposed int64
	// mostPending is the most bytes of commands that can have been pending in the member's last event loop iteration.
	mostPending int64
	// ShortOfRoom is set if the simulator has limited the log's free disk space at any time since the member was last
	// checked.
	ShortOfRoom bool
	// FailedToSaveIn is the last term in which the member has paused its snapshots after a failure.
	FailedToSaveIn raft.Term
	// replies holds the member's last replies to forwarded commands.
	replies []*message.ProposeReply
	// refusals is the set of error codes with which leaders have rejected commands forwarded by this member. It is
	// cleared when no command is pending.
	refusals  [256]bool
	proposals proposals
	// trialAt is when the member last asked for a trial of commands, or 0.
	trialAt time.Duration

	ballot    ballots
	proved    proof
	heartbeat heartbeat
	// newestSnapshot is the log index of the member's newest durable snapshot.
	newestSnapshot raft.Index
	snapshots      []raft.LogID

	// removed lists the peers that the member has removed as leader.
	removed []removedPeer
	// blockingLife equals m.Life if, since its last restart, the member got a pre-vote request from an electable voter
	// with an older log. The member may then be blocking that voter's election.
	blockingLife uint64
	// grantedAt is when an electable voter last granted this member a pre-vote.
	grantedAt time.Duration
	// openRequests holds the admin requests that the member has not answered since it last started.
	openRequests []*Request
	// transferStates holds the member's state just before each request to transfer leadership. It is used to check that
	// no command is appended during a transfer, and then cleared.
	transferStates []transferState

	// LongestTimeout is the longest election timeout that the simulator has set since the member last started.
	LongestTimeout time.Duration
	told           toldLeads

	// Suspended is the total time for which the machine was suspended, with its monotonic clock stopped.
	Suspended time.Duration
	// HoldsLease reports whether the member has a valid leader lease now, according to its own clocks.
	HoldsLease func() bool
	// Tenure is set while the member runs a leader-only task (node.WhileLeading). It is ignored once the lease has
	// expired.
	Tenure bool

	// former holds a copy of this Member from just before each loss of its data directory.
	former []*Member
}

// NewMember returns an empty record for a simulated member.
func NewMember(index int, id raft.PeerID) *Member {
	return &Member{Index: index, ID: id, ballot: ballots{
		onDisk: map[raft.Term]raft.PeerID{}, announced: map[raft.Term]raft.PeerID{},
	}}
}

// History records what really happened in a run. It is built from the members' actions, and they can't rewrite it.
type History struct {
	// transferTerms lists the terms in which a leadership transfer was seen.
	transferTerms []raft.Term

	Elections int // elections won
	Writes    int // writes acknowledged
	Reads     int // reads served
	Outcomes  [Fates]int
	Excused   [Excuses]bool

	// ReadsAtOnce counts the follower reads in which the follower's request itself completed the leader's ReadIndex
	// quorum.
	ReadsAtOnce int
	// FollowerCommits counts how often a follower was the first to commit an entry.
	FollowerCommits int

	// Now is the simulated time. The simulator sets it and the next three fields.
	Now       time.Duration
	Results   Results
	Databases bool // some state machines persist their own state
	Witnesses bool // some machines are witnesses

	// Trials is nil unless the leaders try commands before they append them.
	Trials *Trials
	// Recalls counts the starts at which a member has used a remembered commit index.
	Recalls int

	// absent lists the peers that were ever outside the configuration. No other peer may claim that it was removed.
	absent []raft.PeerID
	// forgetful lists the data directories that have lost possibly acknowledged log entries, for example by being
	// replaced with an older copy.
	forgetful []raft.Incarnation
	requests  []*Request // indexed by ID - 1
	// calls[i] is the Call with number i+1.
	calls []*Call
	// targets lists the configurations that callers have requested.
	targets    []raft.Configuration
	members    []*Member
	limits     core.Options
	valueBytes int
	// ops[i] is the client operation with serial number i+1.
	ops []*Op
	// leaders holds the leader of each term. Don't iterate over the map, because its random order would make runs
	// nondeterministic.
	leaders map[raft.Term]*leadership
	// newestTerm is the highest term that had a leader.
	newestTerm raft.Term
	// chains maps each entry that any member has ever appended to the hash of the log up to and including that entry.
	chains    map[raft.LogID]uint64
	committed []commitment // committed[i] is the entry at index i+1
	// floor holds, for each key, the index of the oldest write that a new read may return.
	floor           []raft.Index
	restores        restores
	sessionCommands sessionCommands
	// existingData is the hash of the state before the first entry.
	existingData uint64
	// reset is the last forced reconfiguration after a lost quorum, or nil.
	reset *reset
	// skips maps the last entry of each snapshot that a leader has requested for a skip to the index at which the
	// leader's log ended.
	skips map[raft.LogID]raft.Index
	// beforeSkip is the commit index before a skip whose snapshot is durable, until a member reports the new commit index.
	// Otherwise it is 0.
	beforeSkip raft.Index
	// gaps maps the end of each gap that a leader has announced to the index of its marker.
	gaps map[raft.LogID]raft.Index
}

// New returns an empty History. valueBytes limits the size of the clients' commands, and keys is the size of their key
// space.
func New(members []*Member, limits core.Options, valueBytes, keys int) *History {
	return &History{
		members: members, limits: limits, valueBytes: valueBytes,
		leaders: map[raft.Term]*leadership{}, chains: map[raft.LogID]uint64{}, skips: map[raft.LogID]raft.Index{},
		gaps:            map[raft.LogID]raft.Index{},
		restores:        restores{known: map[uint64]*State{}, refused: map[uint64]bool{}},
		sessionCommands: sessionCommands{effect: map[uint64]raft.Index{}, refused: map[uint64]bool{}},
		floor:           make([]raft.Index, keys),
	}
}

// Broken is the value that a checker panics with when an invariant does not hold.
type Broken struct {
	Invariant string
	What      string
}

// Error names the invariant and what broke it.
func (b *Broken) Error() string { return b.Invariant + ": " + b.What }

// Check panics with a [*Broken] unless ok.
func (h *History) Check(ok bool, invariant, format string, args ...any) {
	if !ok {
		h.fail(invariant, format, args...)
	}
}

func (h *History) fail(invariant, format string, args ...any) {
	panic(&Broken{invariant, fmt.Sprintf(format, args...)})
}

// leadership records which member led a term, and that member's log.
type leadership struct {
	m    *Member
	life uint64
	// first is the index of the first entry of this leader's term, or 0 if there is none yet.
	first raft.Index
	// chains[i] is the hash of the leader's log up to index i+1.
	chains []uint64
	rounds rounds
	// offers holds the highest index that the leader has offered each follower to commit.
	offers map[raft.PeerID]raft.Index
}

// chain returns the hash of the leader's entries 1 to i, or 0 if entry i does not exist.
func (l *leadership) chain(i raft.Index) uint64 {
	if i == 0 || int(i) > len(l.chains) {
		return 0
	}
	return l.chains[i-1]
}

// commitment is a committed entry and the term of the leader that committed it.
type commitment struct {
	slot
	leaderTerm raft.Term
	// effect is the index at which this command of a client session was applied, or 0 if it never was.
	effect raft.Index
	// inSession is set if the entry belongs to a client session that was still open when the entry was committed.
	inSession bool
	// latest is the latest timestamp of this entry and all entries before it.
	latest time.Time
	at     time.Duration
}

// step holds a member's inputs, output and change of status between two calls of [History.Observe].
type step struct {
	m        *Member
	out      *core.Output
	received []*raft.Message
	// singleInput is set if the member handled exactly one input, such as a message, since its previous output.
	singleInput bool
	before      core.Status
	after       core.Status
	// config is the member's configuration before it handled the inputs that are being checked.
	config *raft.Configuration
}

// leads reports whether the member led the same term before and after the step.
func (s *step) leads() bool {
	return s.before.Role == core.Leader && s.after.Role == core.Leader && s.before.Term == s.after.Term
}

// becomesLeader reports whether the member became leader in the step.
func (s *step) becomesLeader() bool { return s.after.Role == core.Leader && !s.leads() }

// Members returns the newest committed configuration.
func (h *History) Members() *raft.Configuration {
	if len(h.committed) == 0 {
		return nobody
	}
	return h.committed[len(h.committed)-1].config
}

// Commit returns the highest index that any member has committed.
func (h *History) Commit() raft.Index { return raft.Index(len(h.committed)) }

// Observe runs the checkers on an output of member m and its resulting status. received and singleInput describe m's
// inputs since the previous call.
//
// The order of the checkers matters: some record facts that later ones read.
func (h *History) Observe(
	m *Member, out *core.Output, after core.Status, received []*raft.Message, singleInput bool,
) {
	s := &step{
		m: m, out: out, received: received, singleInput: singleInput,
		before: m.Status, after: after, config: m.Configuration(),
	}
	m.mostPending = s.mostPending(h.Trials != nil)
	m.Status = after
	h.leaderAppendOnly(s)
	h.snapshotsMonotonic(s)
	m.Current.apply(&out.Write, h)
	h.markers(s)
	h.logMatching(s)
	h.appendsAsTried(s)
	h.electionSafety(s)
	h.leases(s)
	h.loyalty(s)
	h.effectiveConfiguration(s)
	h.configurations(s)
	h.elected(s)
	h.nonMembers(s)
	h.handsOver(s)
	h.leaderCompleteness(s)
	h.commits(s)
	h.skipRequested(s)
	h.followerCommit(s)
	h.readQuorum(s)
	h.followSuccession(s)
	h.oldTermInert(s)
	h.stateOrder(s)
	h.bounds(s)
	h.refusedForAReason(s)
	h.statusIsTrue(s)
	h.witnesses(s)
	h.beginsWithSnapshot(s)
	m.proposed, m.ShortOfRoom = 0, false
	if out.Trial != nil {
		m.trialAt = h.Now
	}
}

// Sent runs the checkers on a message that leaves the core.
func (h *History) Sent(m *Member, msg *raft.Message) {
	h.votesOnce(m, msg)
	h.acksTrue(m, msg)
	h.noteOffer(msg)
	h.batchBounds(m, msg)
	h.forwarded(msg)
	h.noteTransfer(msg)
	h.busyIsTrue(m, msg)
	h.reportsItsLog(m, msg)
	h.relaysAreTrue(m, msg)
}

// Durable records that a write of a member is durable.
func (h *History) Durable(m *Member, w *logmanager.Write) {
	m.Durable.apply(w, h)
	h.monotonicTerm(m)
}

// Recovered checks the content of a member's log store after a restart. The last argument lists the writes that were in
// flight when the member went down.
func (h *History) Recovered(m *Member, got Shadow, maybe []logmanager.Write) {
	h.recoveryIsPrefix(m, got, maybe)
	got.reset = min(m.Durable.reset, got.base) // a write in flight may have removed a gap
	m.Current, m.Durable, m.startedAs = got, got.Copy(), got.Hard.Incarnation
	h.monotonicTerm(m)
}

// Ended runs the final checks of a simulation, once the surviving members (group) are running and have had time to
// converge. The other slices hold, in the same order, each member's stored log, applied index and state hash.
func (h *History) Ended(group []*Member, back []Shadow, applied []raft.Index, state []uint64) {
	h.noLostWrite(group)
	h.replicasAgree(group, back, applied, state)
	h.quiescent(group)
	h.allAnswered(group)
}

// commits runs the checkers on a member whose commit index has advanced.
func (h *History) commits(s *step) {
	i := s.out.Committed
	h.Check(i >= s.before.Committed, "I8 state machine safety",
		"m%d: the commit index goes back from %d to %d", s.m.Index, s.before.Committed, i)
	if i == s.before.Committed {
		return
	}
	leader := s.after.Role == core.Leader || s.before.Role == core.Leader
	if i > h.Commit() && (leader || h.offered(s.m, s.after.Term, i)) {
		term := s.after.Term
		if !leader {
			h.FollowerCommits++
		} else if s.after.Role != core.Leader {
			term = s.before.Term
		}
		h.commitDurable(s, i, term)
		h.currentTermOnly(s.m, i, term)
		for h.Commit() < i {
			h.extend(s.m, term)
		}
	}
	h.stateMachineSafety(s.m, i)
}

// extend records one more entry of m's log as committed.
func (h *History) extend(m *Member, by raft.Term) {
	x := m.Current.log[len(h.committed)]
	latest := x.time
	if n := len(h.committed); n > 0 && latest.Before(h.committed[n-1].latest) {
		latest = h.committed[n-1].latest
	}
	h.committed = append(h.committed,
		commitment{slot: x, leaderTerm: by, latest: latest, at: h.Now})
	h.Check(x.serial != ForgedSerial, "I39 no vote, no power",
		"m%d commits a command of a hostile machine at %d", m.Index, h.Commit())
	if x.serial != 0 {
		h.loggedOnce(x.serial, h.Commit())
	}
	if x.configData != "" {
		h.leaves(x.config)
	}
	if x.chunkHead != "" {
		h.staged(h.Commit(), x.chunkHead)
	}
	if x.session != nil {
		h.commitSessionEntry(&h.committed[h.Commit()-1], h.Commit())
	}
}
