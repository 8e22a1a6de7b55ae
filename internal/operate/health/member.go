package health

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/core/observe"
	"github.com/jraft-go/jraft/raft"
)

// WhyBacklogged is the message for operators when a member rejects commands because too much of its log can't be
// compacted yet; see [core.Status].Backlogged.
const WhyBacklogged = "this member takes no commands, because its part of the Host's log has " +
	"reached its bound, Options.Snapshot.CatchUpBytes: its state machine does not apply the " +
	"entries, or does not save a snapshot. Check the state machine, or move this replica"

// WhyRefused returns advice for the operator of a member whose first election other voters refuse.
func WhyRefused(s *core.Status) string {
	return fmt.Sprintf("%s refused to bootstrap a group with this member, so the group seems to exist already. If this "+
		"member is new, add it there, with ChangePeers or raftctl add. Otherwise it waits until that group's leader "+
		"reaches it: look at those voters", s.Refusing)
}

// WhyRecoveryRefused returns advice for the operator of a recovered member that a voter keeps from leading.
func WhyRecoveryRefused(s *core.Status) string {
	return fmt.Sprintf("%s refused this member's recovery, and may have writes that it lacks, unless its own health names "+
		"another cause. Read both logs with raftctl dir log: after a recovery, a higher term does not mean a newer log. To keep those "+
		"writes, recover the member that has them, with voters that run, and without this one. To give them up, empty that member's "+
		"directory and start it, or recover this member again without it", s.RefusingRecovery)
}

// OrMissedRecovery completes the statement that voters have lost their logs. A forced recovery also takes the vote from the
// survivors that miss its election, and an operator must not empty those.
func OrMissedRecovery(s *core.Status) string {
	if s.Configuration.Recovery.Term == 0 {
		return ""
	}
	return " or missed the recovery"
}

// judgeSelf finds the problems that a member sees in itself, in any role.
func (j *judge) judgeSelf() {
	s := j.Status
	add := func(is bool, kind, format string, args ...any) {
		if is {
			j.problem(j.ID, kind, format, args...)
		}
	}
	// A member without a configuration is waiting to be added, unless it has lost the snapshot that held its
	// configuration (LacksState).
	waits := len(s.Configuration.Voters) == 0 && !s.LacksState
	why := WhyGivenUp(s)
	if why != "" {
		j.problem(j.ID, Mismatched, "%s", why)
	}
	if s.GivenUp {
		j.problem(j.ID, NoLeader, "this member no longer participates in the group")
		return
	}
	add(s.Removed && why == "", Removed, "this member was removed from the group: stop it, or add it again")
	add(s.Removed && why != "", Removed, "this member was removed from the group")
	as := ""
	if s.Witness.Limit > 0 {
		as = " as a witness"
	}
	add(waits && !s.Removed && j.WhyEmpty != "", NoLeader, "this member waits until the leader of its group reaches it: %s", j.WhyEmpty)
	add(waits && !s.Removed && j.WhyEmpty == "", NoLeader, "this member waits until the leader of its group reaches it. "+
		"If it is new, add it to the group%s", as)
	leaderless := s.Leader == "" && !s.Removed && !waits
	add(leaderless && j.WhyNoLeader == "", NoLeader,
		"no leader is known: a majority of the voters must run and reach each other")
	add(leaderless && j.WhyNoLeader != "", NoLeader, "%s. Calls wait while no leader is known",
		j.WhyNoLeader)
	add(len(s.Refusing) > 0 && j.WhyNoLeader == "", NoLeader, "%s", WhyRefused(s))
	add(len(s.RefusingRecovery) > 0 && j.WhyNoLeader == "", NoLeader, "%s", WhyRecoveryRefused(s))
	add(len(s.Awaited) > 0 && len(s.Refusing) == 0 && len(s.RefusingRecovery) == 0, NoLeader,
		"the first election waits for %s: start them", s.Awaited)
	// s.NoVote lists the members that may not vote because they have lost their log. Unaffected members report this
	// only while there is no leader to do so.
	add(slices.Contains(s.NoVote, j.ID) || (len(s.NoVote) > 0 && s.Leader == ""), NoVote,
		"without a vote until the leader has brought them up to date, because they have lost their "+
			"log%s: %s", OrMissedRecovery(s), s.NoVote)
	add(len(s.MismatchedPeers) > 0, Mismatched, "in another group of the same name, because an address leads to another deployment, one side "+
		"was bootstrapped again, imported, or started with other first peers, Options.FirstIndex or Options.Origin, or the two differ in their backup or in --hold: %s", s.MismatchedPeers)
	add(j.ListenerError != nil, NoListener,
		"its transport accepts no more connections (%v): restart the process", j.ListenerError)
	add(s.DiskFull && !s.Backlogged, DiskFull, "the disk is full: make room")
	add(s.Backlogged, DiskFull, WhyBacklogged)
	add(s.Blocked != nil, Blocked, "the leader can't commit or apply anything: %v", s.Blocked)
	add(j.Seen.Writing >= j.patience, Stalled,
		"a write to the log has taken %v so far: check the disk", rounded(j.Seen.Writing))
	add(j.HostStalled > 0, Stalled, "work has waited in this process for %v: check the disk, and "+
		"look for a transport that blocks", rounded(j.HostStalled))
	add(j.overdue >= j.patience && s.Leader != "", Stalled, "this member has done nothing for %v: "+
		"look for a transport that blocks", rounded(j.Age))

	installs := s.Installing.Last.Index > 0
	add(s.LacksState, LacksState,
		"a part of the state is lost: this member waits for a snapshot of the leader")
	add(installs, Behind, "this member copies a snapshot: %d of %d bytes", s.InstalledBytes,
		s.Installing.Bytes)
	if !s.LacksState && !installs {
		j.judgeApply(j.ID, s.Applied, j.Seen.Apply)
	}

	if j.SaveError != nil && j.UnsavedFor >= j.patience {
		j.warn(j.ID, NoSnapshot, "its snapshots fail, so its log grows until it takes no commands: %v",
			j.SaveError)
	}
	if j.StateIsFull {
		j.warn("", StateWaits, "the state of %s waits for room on its disk, and that disk counts as full meanwhile; enlarge it", j.ID)
	}
	if j.LowDisk != "" {
		j.warn(j.ID, DiskLow, "%s", j.LowDisk)
	}
	if j.LowMemory != "" {
		j.warn(j.ID, MemoryLow, "%s", j.LowMemory)
	}
	if j.HasPlainText {
		j.warn(j.ID, PlainText, "still uses plain text beside TLS, and whoever reaches a plain port can read and change all data: "+
			"once all members have moved to TLS, restart it with TLS alone")
	}
	if at := j.CertificateExpires; !at.IsZero() {
		add(j.Now.After(at), Certificate, "its certificate has expired: renew it")
		add(!j.Now.After(at), Certificate, "its certificate expires soon, at %v: renew it",
			at.Format(time.RFC3339))
	}
}

// judgeConnections reports the voters that this follower can't reach. The leader can't see these broken links, but the
// next election may need them.
func (j *judge) judgeConnections() {
	for _, p := range j.Status.Configuration.Members() {
		if err := j.Unreachable[p.ID]; err != nil {
			j.problem(p.ID, Unreachable, "member %s can't reach it: %v", j.ID, err)
		}
	}
}

// judgeFollower finds the problems that a leader sees in another member.
func (j *judge) judgeFollower(p *core.PeerStatus, seen *core.PeerObservations) {
	if !j.judgeStorage(p, seen) {
		j.notStoring = append(j.notStoring, p.ID)
		return
	}
	reports := seen.Applied != 0
	switch {
	case j.lags(seen.Log):
		j.problem(p.ID, Behind, "has %d of %d entries: %s", p.Match, j.Status.Last.Index,
			cmp.Or(p.Hindrance, "wait until it has caught up"))
	case reports:
		j.judgeApply(p.ID, seen.Applied, seen.Apply)
	case seen.Log.CaughtUp:
		j.warn(p.ID, Unreported, "does not tell the leader how far it has applied, because it runs another library: ask it directly")
	}
	if reports && seen.Forwards.Quiet >= j.patience {
		j.problem(p.ID, Unreachable, "answers heartbeats, but its stream for commands has not reached "+
			"the leader for %v: look at its log and the network", rounded(seen.Forwards.Quiet))
	}
	j.judgeClock(p.ID, seen.Skew)
	j.confirm(p.ID, seen.Entries.Worked && seen.Log.CaughtUp &&
		(!reports || (seen.Forwards.Worked && seen.Apply.CaughtUp)))
}

// judgeStorage finds the problems that keep a follower from storing entries. It returns true if there are none.
func (j *judge) judgeStorage(p *core.PeerStatus, seen *core.PeerObservations) bool {
	if p.Contradicts {
		j.problem(p.ID, Mismatched, "it may have committed entries that the leader lacks, %s", keepDirectory)
		j.problem(p.ID, NoVote, "it does not follow the leader, so it counts toward no majority")
		return false
	}
	if slices.Contains(j.Status.DoubtingPeers, p.ID) {
		j.problem(p.ID, Silent, "%s", core.WhyPeerDoubts)
		return false
	}
	before := len(j.Problems)
	silence := p.LastHeard
	if seen.Absent {
		silence += j.slept
	}
	switch quiet := seen.Entries.Quiet; {
	case seen.HostStalled:
		j.problem(p.ID, Stalled, "its process makes no progress: check its disk, and look at its log")
	case silence >= core.SilentAfter*j.ElectionTimeout:
		j.problem(p.ID, Silent, "not heard by the leader for %v: see that it runs and can be reached",
			rounded(silence))
	case p.Misfit && p.Hindrance != "":
		j.problem(p.ID, WrongKind, "%s", p.Hindrance)
	// The log has preallocated space, so it may have room on a disk where the state has none.
	case p.DiskFull && seen.HostHasRoom:
		j.problem(p.ID, DiskFull, "takes no commands: make room if its disk is full, and otherwise check its state machine")
	case p.DiskFull:
		j.problem(p.ID, DiskFull, "the disk is full: make room")
	case p.Snapshot.Last.Index > 0 && p.Hindrance != "":
		j.problem(p.ID, Behind, "copies a snapshot: %s", p.Hindrance)
	case p.Snapshot.Last.Index > 0:
		j.problem(p.ID, Behind, "copies a snapshot: %d of %d bytes", p.SnapshotBytes, p.Snapshot.Bytes)
	case quiet >= j.patience && p.Match < j.Status.Last.Index:
		j.problem(p.ID, Stalled, "answers heartbeats, but has stored no entry for %v: check its disk, "+
			"and the leader's, and whether entries reach it", rounded(quiet))
	case quiet >= j.patience:
		j.problem(p.ID, Unreachable, "answers heartbeats, but the stream for entries has not reached it "+
			"for %v: look at the leader's log and the network", rounded(quiet))
	}
	if err := j.Unreachable[p.ID]; err != nil {
		j.problem(p.ID, Unreachable, "the leader can't reach it: %v", err)
	}
	if p.NoVote {
		j.problem(p.ID, NoVote, "it has lost its log%s, and has no vote until it is up to date", OrMissedRecovery(j.Status))
	}
	return len(j.Problems) == before
}

func (j *judge) judgeApply(id raft.PeerID, applied raft.Index, lag observe.Lag) {
	switch {
	case lag.Stalled >= j.patience:
		j.problem(id, Stalled, "has applied nothing for %v, and is at entry %d of %d: unless it "+
			"restores a snapshot, look at its state machine and the callbacks of Submit", rounded(lag.Stalled), applied,
			j.Status.Committed)
	case j.lags(lag):
		j.problem(id, Behind, "has applied %d of %d entries: wait until it has caught up", applied,
			j.Status.Committed)
	}
}

// lags reports whether a lag has lasted long enough to be a problem. The limit is shorter for a member that has never
// caught up.
func (j *judge) lags(l observe.Lag) bool {
	return l.Behind >= j.patience || (!l.CaughtUp && l.Behind >= j.ElectionTimeout)
}

func (j *judge) judgeClock(id raft.PeerID, skew time.Duration) {
	if skew == 0 {
		return
	}
	direction := "ahead of"
	if skew < 0 {
		direction = "behind"
	}
	j.warn(id, Clock, "its clock is %v %s the group's: synchronize the clocks", rounded(skew.Abs()),
		direction)
}
