package checkers

import (
	"fmt"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// Member is what the history knows of one member.
type Member struct {
	Index   int
	ID      raft.PeerID
	Life    uint64      // rises with each boot and each crash
	Current Shadow      // term, vote and log as of the last write that it asked for
	Durable Shadow      // as of the last write that is known to be on its disk
	Status  core.Status // as of the last look

	Witness       bool // it was started as one, with its present directory
	witnessReport witnessReport

	Hostile     bool                    // it sends what it likes
	OtherPeers  bool                    // it was once started with other first peers
	startedAs   uint64                  // its incarnation at its start
	proposed    int64                   // bytes of commands, in this step
	mostPending int64                   // in its last step, see step.mostPending
	ShortOfRoom bool                    // its log was, at some time in this step
	replies     []*message.ProposeReply // the last ones that it sent
	refusals    [256]bool               // the reasons in replies since it last had no command pending
	proposals   proposals

	ballot         ballots
	proved         proof
	heartbeat      heartbeat
	newestSnapshot raft.Index   // on its disk
	snapshots      []raft.LogID // on its disk, by their last entries

	removed []removedPeer // by it as leader
	// blockingLife is the last life in which an electable voter with a shorter log asked for its vote.
	blockingLife uint64
	grantedAt    time.Duration // when an electable voter last granted it a pre-vote
	openRequests []*Request    // of this life, not answered
	// transferStates has its state before each request for a transfer, in this step.
	transferStates []transferState

	LongestTimeout time.Duration // the longest election timeout that Tune has set in this life
	told           toldLeads

	Suspended time.Duration // how long its machine was, and its monotonic clock stood still
	// HoldsLease reports whether a user of this member would find a lease now.
	HoldsLease func() bool
	Tenure     bool // it does what only the leader may do, as long as it holds a lease

	former []*Member // as it was with each directory that it lost
}

// NewMember returns a member of which nothing is known yet.
func NewMember(index int, id raft.PeerID) *Member {
	return &Member{Index: index, ID: id, ballot: ballots{
		onDisk: map[raft.Term]raft.PeerID{}, announced: map[raft.Term]raft.PeerID{},
	}}
}

// History is what really happened. Members only add to it by what they do.
type History struct {
	Elections int // won
	Writes    int // acknowledged
	Reads     int // served
	Outcomes  [Fates]int
	Excused   [Excuses]bool

	ReadsAtOnce int // read indexes that a follower's question has confirmed, without a round

	// These are set by who runs the cluster.
	Now       time.Duration
	Results   Results
	Databases bool // some state machines keep their state themselves
	Witnesses bool // some machines are witnesses

	absent     []raft.PeerID        // the machines that some committed configuration lacks
	forgetful  []raft.Incarnation   // the directories that have lost what they may have acknowledged
	requests   []*Request           // by id - 1
	calls      []*Call              // by number - 1
	targets    []raft.Configuration // the configurations that somebody asked for
	members    []*Member
	limits     core.Options
	valueBytes int
	ops        []*Op                     // by serial - 1
	leaders    map[raft.Term]*leadership // looked up, never ranged over
	newestTerm raft.Term                 // the highest that had a leader
	chains     map[raft.LogID]uint64     // of every entry that was ever appended anywhere
	committed  []commitment              // of index i+1
	floor      []raft.Index              // by key: the oldest write that a new read may return
	restores   restores
	visits     visits
	reset      *reset // the last one; nil: none
}

// New returns the history of a cluster that was not started yet. Commands have up to valueBytes
// bytes and write that many keys.
func New(members []*Member, limits core.Options, valueBytes, keys int) *History {
	return &History{
		members: members, limits: limits, valueBytes: valueBytes,
		leaders: map[raft.Term]*leadership{}, chains: map[raft.LogID]uint64{},
		restores: restores{known: map[uint64]*State{}, refused: map[uint64]bool{}},
		visits:   visits{effect: map[uint64]raft.Index{}, refused: map[uint64]bool{}},
		floor:    make([]raft.Index, keys),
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

// leadership is the leader of one term and its log.
type leadership struct {
	m      *Member
	life   uint64
	first  raft.Index // of its entries; 0: none yet
	chains []uint64   // of index i+1
	rounds rounds
}

// chain returns the hash of the leader's log up to i, 0 if the log is shorter.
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
	effect     raft.Index // where the command of a session took effect; 0: nowhere
	inSession  bool       // that session had not expired
	latest     time.Time  // of this entry and of all before it
	at         time.Duration
}

// step is what a member did between two calls of Observe.
type step struct {
	m           *Member
	out         *core.Output
	received    []*raft.Message
	singleInput bool // nothing else happened to the member in this step
	before      core.Status
	after       core.Status
	config      *raft.Configuration // in force before the step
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

// Commit returns the highest index that any leader has committed.
func (h *History) Commit() raft.Index { return raft.Index(len(h.committed)) }

// Observe runs the checkers on one step of a member. It gets the output that was taken, the status
// after that, the messages received since the last call, and whether the step had a single input.
//
// The order matters: checkers that extend the history come before those that use the extension.
func (h *History) Observe(
	m *Member, out *core.Output, after core.Status, received []*raft.Message, singleInput bool,
) {
	s := &step{
		m: m, out: out, received: received, singleInput: singleInput,
		before: m.Status, after: after, config: m.Configuration(),
	}
	m.mostPending = s.mostPending()
	m.Status = after
	h.leaderAppendOnly(s)
	h.snapshotsMonotonic(s)
	m.Current.apply(&out.Write, h.committed)
	h.logMatching(s)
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
	h.followerCommit(s)
	h.readQuorum(s)
	h.oldTermInert(s)
	h.stateOrder(s)
	h.bounds(s)
	h.refusedForAReason(s)
	h.claims(s)
	h.witnesses(s)
	m.proposed, m.ShortOfRoom = 0, false
}

// Sent runs the checkers on a message that leaves the core.
func (h *History) Sent(m *Member, msg *raft.Message) {
	h.votesOnce(m, msg)
	h.acksTrue(m, msg)
	h.batchBounds(m, msg)
	h.forwarded(msg)
	h.busyIsTrue(m, msg)
	h.reportsItsLog(m, msg)
}

// Durable records that a write of a member is durable.
func (h *History) Durable(m *Member, w *logmanager.Write) {
	m.Durable.apply(w, h.committed)
	h.monotonicTerm(m)
}

// Recovered checks what a member's store holds after a restart. The writes in maybe were in flight
// when the member went down.
func (h *History) Recovered(m *Member, got Shadow, maybe []logmanager.Write) {
	h.recoveryIsPrefix(m, got, maybe)
	got.reset = m.Durable.reset
	m.Current, m.Durable, m.startedAs = got, got.Copy(), got.Hard.Incarnation
	h.monotonicTerm(m)
}

// Ended runs the checkers for the end of a run. The members of the last configuration are up,
// except for those that are lost for good, and have had the time to agree. For each of them, back
// is what its store holds, applied is its applied index, and state is the hash of its state
// machine.
func (h *History) Ended(group []*Member, back []Shadow, applied []raft.Index, state []uint64) {
	h.noLostWrite(group)
	h.replicasAgree(group, back, applied, state)
	h.quiescent(group)
	h.allAnswered(group)
}

// commits runs the checkers on a commit index that has moved.
func (h *History) commits(s *step) {
	i := s.out.Committed
	h.Check(i >= s.before.Committed, "I8 state machine safety",
		"m%d: the commit index goes back from %d to %d", s.m.Index, s.before.Committed, i)
	if i == s.before.Committed {
		return
	}
	leader := s.after.Role == core.Leader || s.before.Role == core.Leader
	if leader && i > h.Commit() {
		term := s.after.Term
		if s.after.Role != core.Leader {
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

// extend adds the next entry of a leader's log to the committed entries.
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
		h.visited(&h.committed[h.Commit()-1], h.Commit())
	}
}
