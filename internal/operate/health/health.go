// Package health assesses the health of a member and its group, for node.Health, the admin API, raftctl, metrics and
// alerts. It is a pure function of the Raft core's observations, so the simulator can check it against what really
// happened.
//
// A member counts as healthy only once it has been seen to make progress. Until then it is "unconfirmed", even if there
// are no errors.
package health

import (
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/ballotbox"
	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// Patience is how long, in election timeouts, a member may lag or stall before that is reported as a problem.
const Patience = 5

// MaxTimeout caps a member's timeouts against overflow. Some waits last an election timeout for each voter, so a thousand
// times this value must fit into a Duration.
const MaxTimeout = 90 * 24 * time.Hour

// Facts is the input for a health verdict.
type Facts struct {
	ID              raft.PeerID
	ElectionTimeout time.Duration
	Status          *core.Status
	Seen            *core.Observations

	// The remaining fields are supplied by the code that runs the member, not by the Raft core. All are optional.
	Age time.Duration // how old Status and Seen are
	// HostStalled is how long the event loops or the disk of the member's process have made no progress.
	HostStalled   time.Duration
	Stopped       bool
	Fault         error
	WhyNoLeader   string
	WhyEmpty      string // why a member without data does not bootstrap its group, if it does not
	LowMemory     string // the warning that the memory is running low, if it is
	StateIsFull   bool   // the state waits for room on its disk
	LowDisk       string // the warning that the disk is getting too small for the state, if it is
	Unreachable   map[raft.PeerID]error
	ListenerError error
	HasPlainText  bool // the transport accepts plain text beside TLS
	Overload      *Overload
	Hung          error // says which command does not return from its trial
	SaveError     error // the error of the last attempt to take a snapshot
	// UnsavedFor is the time between the first and the latest of the consecutive failed snapshots.
	UnsavedFor time.Duration
	// InstallError says why the member has failed to store the snapshot that it copies, until a retry has got further.
	InstallError error
	// SnapshotStalls describes each save, restore or install that has made no progress for minutes.
	SnapshotStalls     []string
	CertificateExpires time.Time // zero unless the certificate expires soon
	Now                time.Time
}

// Verdict is documented at node.Health.
type Verdict struct {
	Leads       bool
	CanCommit   bool
	Spare       int
	Unconfirmed []raft.PeerID
	Problems    []Finding
	Warnings    []Finding
}

// Finding is documented at node.Finding.
type Finding struct {
	Member raft.PeerID
	Kind   string
	Text   string
}

// The values of Finding.Kind. They appear in metric labels and JSON, so they must never change.
const (
	Failed      = "failed"
	Stopped     = "stopped"
	Removed     = "removed"
	NoLeader    = "no-leader"
	Mismatched  = "mismatched"
	NoVote      = "no-vote"
	LacksState  = "lacks-state"
	DiskFull    = "disk-full"
	Blocked     = "blocked"
	Certificate = "certificate"
	Silent      = "silent"
	Unreachable = "unreachable"
	Stalled     = "stalled"
	Behind      = "behind"
	Changing    = "changing"
	Diverged    = "diverged"
	NoListener  = "no-listener"

	Clock      = "clock"
	TimeAhead  = "time-ahead"
	Unreported = "unreported"
	Moved      = "moved"
	NoSnapshot = "no-snapshot"
	MemoryLow  = "memory-low"
	StateWaits = "state-waits"
	DiskLow    = "disk-low"
	PlainText  = "plain-text"
)

type judge struct {
	*Facts
	Verdict
	patience time.Duration
	// overdue is the age of a status that should be updated regularly, so a large value means a stall. slept holds the
	// age instead if no updates are expected, for example in an idle group.
	overdue, slept time.Duration
	// notStoring lists the followers that can't store new entries now, or otherwise don't count toward a commit quorum.
	notStoring []raft.PeerID
	// witnessFull is true if the leader rejects commands because the witness has reached its log limit.
	witnessFull bool
}

// Judge evaluates a member's health. On a leader, the result covers the whole group. On any other member, it covers
// only that member.
func Judge(f *Facts) Verdict {
	j := judge{Facts: f, patience: Patience * f.ElectionTimeout}
	if f.Status != nil && (f.Status.Asleep || f.Status.LeaderLive) {
		j.slept = f.Age
	} else {
		j.overdue = f.Age
	}
	switch {
	case f.Fault != nil:
		j.problem(f.ID, Failed, "this member has failed: %v", f.Fault)
	case f.Stopped:
		j.problem(f.ID, Stopped, "this member was stopped")
	default:
		j.Leads = f.Status.Role == core.Leader
		j.judgeSelf()
		j.judgeSnapshotStalls()
		j.judgeInstall()
		j.judgeCommands()
		j.judgeSpeeds()
		j.judgeStates()
		if j.Leads {
			j.judgeGroup()
		} else if f.Status.Leader != "" {
			j.judgeConnections()
			j.judgeWitness()
		}
	}
	return j.Verdict
}

func (j *judge) problem(id raft.PeerID, kind, format string, args ...any) {
	j.Problems = append(j.Problems, Finding{id, kind, fmt.Sprintf(format, args...)})
}

func (j *judge) warn(id raft.PeerID, kind, format string, args ...any) {
	j.Warnings = append(j.Warnings, Finding{id, kind, fmt.Sprintf(format, args...)})
}

// judgeSnapshotStalls only warns, because work that moves no byte may still be sound, as when a Saver builds a checkpoint.
func (j *judge) judgeSnapshotStalls() {
	for _, stall := range j.SnapshotStalls {
		j.warn(j.ID, NoSnapshot, "%s", stall)
	}
}

// judgeInstall only warns, because a member that copies a snapshot already has the problem Behind.
func (j *judge) judgeInstall() {
	if j.InstallError != nil {
		j.warn(j.ID, NoSnapshot, "it fails to store the snapshot that it copies, and keeps trying: %v", j.InstallError)
	}
}

// judgeStates reports a problem if the last comparison of the members' state machines found that they differ.
func (j *judge) judgeStates() {
	v := &j.Status.Configuration.Verification
	for _, id := range v.Diverged {
		_, member := j.Status.Configuration.Peer(id)
		if (j.Leads && member) || id == j.ID {
			j.problem(id, Diverged, "its state differs from that of the majority: stop it, move its data "+
				"away, and start it empty")
		}
	}
	if len(v.Disputed) > 0 && (j.Leads || slices.Contains(v.Disputed, j.ID)) {
		j.problem("", Diverged, "the states of %s differ, and no majority tells which is right: verify "+
			"again while all voters run, and check that Apply and Digest are deterministic", v.Disputed)
	}
}

func (j *judge) judgeGroup() {
	s := j.Status
	j.confirm(j.ID, j.Seen.Commit.CaughtUp && j.Seen.Apply.CaughtUp)
	j.judgeClock(j.ID, j.Seen.Skew)
	for i := range s.Peers {
		if _, member := s.Configuration.Peer(s.Peers[i].ID); member {
			j.judgeFollower(&s.Peers[i], &j.Seen.Peers[i])
		}
	}
	j.judgeWitness()
	for _, p := range s.Relocated {
		j.warn(p.ID, Moved, "answers at %s, which the group has not stored, and forgets at a restart: "+
			"store it with raftctl move or, for Hosts, rebalance", p.Addr)
	}
	if why := j.whyNoCommit(); why != "" {
		j.problem("", Blocked, "the group can't commit commands: %s", why)
	} else {
		j.CanCommit = j.Seen.Commit.CaughtUp
	}
	if j.CanCommit {
		j.Spare = j.spare(s.Configuration.Voters)
		if s.Configuration.Joint() {
			j.Spare = min(j.Spare, j.spare(s.Configuration.Outgoing))
		}
	}
	if s.Changing != nil {
		j.problem("", Changing, "the members are being changed to: %v", s.Changing)
	}
	if s.Transferring != "" {
		j.problem("", Changing, "leadership is being handed to %s", s.Transferring)
	}
	if d := j.Seen.TimeAhead - j.slept/10; d > 0 {
		j.warn("", TimeAhead, "the time of entries is %v ahead of the clocks: a clock was ahead, or the "+
			"clocks are behind now. It runs a tenth slower until they have caught up", rounded(d))
	}
}

// whyNoCommit returns why a command sent to the leader now would not complete, or "" if it would.
func (j *judge) whyNoCommit() string {
	s := j.Status
	stores := func(id raft.PeerID) bool { return !slices.Contains(j.notStoring, id) }
	switch {
	case s.Witness.Limit > 0:
		return "the leader is a witness, which transfers leadership once a full voter is up to date. If this " +
			"lasts, start the other full voters"
	case s.DiskFull:
		return "the leader's disk is full"
	case j.witnessFull:
		return "the witness has reached its limit"
	case !ballotbox.Agreed(&s.Configuration, stores):
		return "fewer than a majority of the voters store entries"
	case j.Seen.Commit.Behind >= j.patience:
		// An advancing commit index is not enough, because a new command waits for the whole backlog.
		return fmt.Sprintf("entries have waited for %v", rounded(j.Seen.Commit.Behind))
	case s.LacksState || max(j.Seen.Apply.Stalled, j.overdue, j.HostStalled) >= j.patience:
		return "the leader makes no progress"
	}
	return ""
}

// spare returns how many more of these voters can fail before the group becomes unavailable.
func (j *judge) spare(voters []raft.Peer) int {
	var h Headcount
	for _, p := range voters {
		h.Add(p.Priority, j.Healthy(p.ID))
	}
	return max(h.Spare(), 0)
}

// Healthy reports whether the leader has seen the member work, and knows of no problem that impairs it.
func (v *Verdict) Healthy(id raft.PeerID) bool {
	return !v.impaired(id) && !slices.Contains(v.Unconfirmed, id)
}

// impaired reports whether the member has a problem that keeps it from working now. It ignores Certificate and
// Mismatched, because any outage that they cause is reported separately. It ignores WitnessFull, which is another
// member's fault.
func (v *Verdict) impaired(id raft.PeerID) bool {
	return slices.ContainsFunc(v.Problems, func(f Finding) bool {
		return f.Member == id && f.Kind != Certificate && f.Kind != Mismatched && f.Kind != WitnessFull
	})
}

// confirm adds the member to j.Unconfirmed if it is known neither to work nor to be broken.
func (j *judge) confirm(id raft.PeerID, seen bool) {
	if !seen && !j.impaired(id) {
		j.Unconfirmed = append(j.Unconfirmed, id)
	}
}

// rounded rounds d for display.
func rounded(d time.Duration) time.Duration {
	if d < time.Second {
		return d.Round(time.Millisecond)
	}
	return d.Round(time.Second)
}
