package repair

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/operate/balance"
	"github.com/jraft-go/jraft/raft"
)

// A process is ready unless some group lacks a working replica that this process should provide. So while all processes
// are ready, any one of them may stop. A process that is down, or a broken replica, makes no other process unready.
//
// A process that joins with an empty disk may replace a lost process, which can't report itself unready. So the new
// process stays unready until every group has all its voters.

// Condition is the health of a local replica.
type Condition uint8

// The conditions. A replica that merely lags is Working, or load would make all processes unready.
const (
	Lacking    Condition = iota // the replica is not stored, or has no vote
	Broken                      // see balance.Group.Broken
	Leaderless                  // without a leader for longer than an election takes
	Working
)

// Replica describes the local replica of one group.
type Replica struct {
	Condition Condition
	Leader    raft.PeerID
	Index     raft.Index    // index of its configuration
	Voters    []raft.PeerID // the voters of the configuration at Index, or else as the directory group lists them
}

// Own holds the readiness facts that a process knows locally.
type Own struct {
	// Directory is the local member of the directory group. It is Lacking while its state may be missing a group.
	Directory Replica
	// Groups holds each group that this process stores, or that lists this process as a member. It also holds the
	// groups for which [Readiness.Concerns] is true.
	Groups map[raft.GroupID]Replica
}

// Answers holds the replies of the other processes. They are collected after [Own].
type Answers struct {
	Reports balance.Cluster
	Silent  []raft.PeerID
	Drained []raft.PeerID // drained or retired
	Led     bool          // some process knows a leader of the directory group
}

// Readiness decides whether a process is ready. It caches the leaders' confirmations, so a process whose replicas work
// sends no requests.
type Readiness struct {
	ID     raft.PeerID
	Voters int  // the number of voters that each group should have
	Empty  bool // the process started without replicas, and has not been ready since
	// Patience is how long a replica may be unavailable before a ready process becomes unready. It covers group
	// creations, moves and elections, and does not apply to a Broken replica.
	Patience time.Duration

	wasReady  bool
	confirmed map[raft.GroupID]bool          // the groups whose leader has seen the local replica work
	missed    map[raft.GroupID]time.Duration // since when each group has lacked this process's replica
}

// Concerns reports whether a group must be checked even if the process has no replica of it.
func (r *Readiness) Concerns(g raft.GroupID) bool {
	_, missed := r.missed[g]
	return missed || !r.wasReady
}

// Doubts returns the groups to ask the other processes about, in no order, and whether to ask at all.
func (r *Readiness) Doubts(own Own) (groups []raft.GroupID, ask bool) {
	for g, replica := range own.Groups {
		if replica.Condition != Working || !r.confirmed[g] {
			groups = append(groups, g)
		}
	}
	return groups, len(groups) > 0 || !r.wasReady || own.Directory.Condition != Working
}

// Judge returns why the process is not ready, or nil. The error names no group, because anyone may read it. example is
// an affected group, for the log.
func (r *Readiness) Judge(now time.Duration, own Own, a Answers) (example raft.GroupID, err error) {
	views := map[raft.GroupID]map[raft.PeerID]*balance.Group{}
	for id, p := range a.Reports {
		for i, view := range p.Groups {
			if views[view.ID] == nil {
				views[view.ID] = map[raft.PeerID]*balance.Group{}
			}
			views[view.ID][id] = &p.Groups[i]
		}
	}
	confirmed, missed, count := map[raft.GroupID]bool{}, map[raft.GroupID]time.Duration{}, 0
	for g, replica := range own.Groups {
		leader := leaderOf(views[g])
		if replica.Condition == Working &&
			(r.confirmed[g] || replica.Leader == r.ID || r.confirms(leader, replica)) {
			confirmed[g] = true
			continue
		}
		since, before := r.missed[g]
		why := r.whyMissed(replica, leader, views[g], a, before)
		if why == nil {
			continue
		}
		if !before {
			since = now
		}
		if !r.wasReady || replica.Condition == Broken {
			since = now - r.Patience
		}
		if missed[g] = since; now-since >= r.Patience {
			if count++; example == "" || g < example {
				example, err = g, why
			}
		}
	}
	r.confirmed, r.missed = confirmed, missed
	if why := r.judgeDirectory(own.Directory, a); why != nil {
		return "", why
	}
	if err != nil {
		return example, fmt.Errorf("%d of the groups miss this process, for instance because %w; see "+
			"raftctl members", count, err)
	}
	r.wasReady = true
	return "", nil
}

var (
	errLacking    = errors.New("its replica is not refilled yet")
	errBroken     = errors.New("its replica has failed, or makes no progress")
	errBehind     = errors.New("its replica has not caught up with the leader, or does not reach it")
	errIncomplete = errors.New("a voter is gone, and this process may have to take its place")
	errLastCopy   = errors.New("its replica is lost, and no leader refills it. If that lasts, " +
		"recover the group or delete it: to replace more processes could destroy its last copy")

	errUnjoined = errors.New("this process has not joined the cluster yet")
	errNoLeader = errors.New("this process lags behind the directory, while other processes are up to date")
	errCutOff   = errors.New("this process reaches neither the directory nor half of the processes")
	errFewVotes = errors.New("the directory lacks a voter, and this process may have to take its " +
		"place; see raftctl members")
)

// leaderOf returns the report of the working leader with the highest term, or nil.
func leaderOf(views map[raft.PeerID]*balance.Group) (leader *balance.Group) {
	for id, v := range views {
		if v.Leader == id && !v.Broken(id) && (leader == nil || v.Term > leader.Term) {
			leader = v
		}
	}
	return leader
}

// confirms reports whether the leader has seen the local replica work, as a member of a committed configuration.
func (r *Readiness) confirms(leader *balance.Group, own Replica) bool {
	return leader != nil && !leader.Changing && own.Index >= leader.Index &&
		leader.CheckTarget(r.ID) == nil && !slices.Contains(leader.Unconfirmed, r.ID)
}

// whyMissed returns why the group needs this process's replica, which the leader has not seen working. It returns nil
// if the group does not need the replica. before is true if the previous check also found a reason.
func (r *Readiness) whyMissed(
	own Replica, leader *balance.Group, views map[raft.PeerID]*balance.Group, a Answers, before bool,
) error {
	if leader != nil {
		switch voters := votersOf(leader); {
		case slices.Contains(voters, r.ID):
			return [...]error{errLacking, errBroken, errBehind, errBehind}[own.Condition]
		case r.awaits(voters, leader.Recovered(), a),
			before && r.lostVoter(voters, false): // the replica was removed in order to be rebuilt here
			return errIncomplete
		}
		return nil
	}
	silent := func(id raft.PeerID) bool { return slices.Contains(a.Silent, id) }
	switch own.Condition {
	case Lacking:
		if slices.Contains(own.Voters, r.ID) && slices.ContainsFunc(own.Voters, silent) {
			return errLastCopy
		}
		for _, v := range views {
			if !v.Empty && (len(v.Members) == 0 && slices.Contains(own.Voters, r.ID) ||
				slices.Contains(votersOf(v), r.ID)) {
				return errLastCopy
			}
		}
		for _, v := range views {
			if r.awaits(votersOf(v), v.Recovered(), a) {
				return errIncomplete
			}
		}
	case Broken:
		// A broken replica makes this process unready only if the other voters can still elect a leader.
		sound := 0
		for _, id := range own.Voters {
			if v := views[id]; silent(id) || v != nil && !v.Broken(id) {
				sound++
			}
		}
		if 2*sound > len(own.Voters) {
			return errBroken
		}
	case Working:
		if v := views[own.Leader]; v == nil || !v.Broken(own.Leader) {
			return errBehind
		}
	}
	return nil
}

// awaits reports whether this process is new, and waits for a group to get all its voters.
func (r *Readiness) awaits(voters []raft.PeerID, recovered bool, a Answers) bool {
	gone := func(id raft.PeerID) bool { return a.Reports[id] == nil }
	return r.Empty && !r.wasReady && len(voters) > 0 && !slices.Contains(a.Drained, r.ID) &&
		!slices.Contains(voters, r.ID) &&
		(r.lostVoter(voters, recovered) || slices.ContainsFunc(voters, gone))
}

// lostVoter reports whether a group has too few voters because one was removed.
//
// An odd number of voters counts as intended, except after a forced recovery. This process may be the first one that is
// configured with more replicas, and groups grow only once the directory group's leader has that setting too.
func (r *Readiness) lostVoter(voters []raft.PeerID, recovered bool) bool {
	return (recovered || len(voters)%2 == 0) && len(voters) < r.Voters
}

func (r *Readiness) judgeDirectory(own Replica, a Answers) error {
	switch own.Condition {
	case Lacking:
		return errUnjoined
	case Working:
		if r.awaits(own.Voters, false, a) {
			return errFewVotes
		}
		return nil
	}
	// lead is the number of reachable processes, including this one, minus the number of silent ones.
	lead := 1
	for id := range a.Reports {
		if !slices.Contains(a.Drained, id) {
			lead++
		}
	}
	for _, id := range a.Silent {
		if !slices.Contains(a.Drained, id) {
			lead--
		}
	}
	switch {
	case a.Led:
		return errNoLeader
	case lead < 0:
		return errCutOff
	}
	return nil
}

func votersOf(g *balance.Group) (ids []raft.PeerID) {
	for _, m := range g.Voters() {
		ids = append(ids, m.ID)
	}
	return ids
}
