package repair

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/operate/balance"
	"github.com/jraft-go/jraft/raft"
)

// This file decides whether a process is ready. A process is unready if a group needs a working replica on that
// process, and does not have one. So while all processes are ready, it is safe to stop any one of them. A failure on
// one process does not make the others unready.
//
// The exception is a process that joins with an empty disk. It may be the replacement for a lost process, which can no
// longer report itself unready. So the new process stays unready until every group has all its voters.

// Condition is the health of a local replica.
type Condition uint8

// These are the conditions of a replica. One that merely lags counts as Working, because otherwise heavy load would
// make all processes unready.
const (
	Lacking Condition = iota // the replica is not stored, or has no vote
	// Broken means that the replica is unusable, for example because it has failed or stalled, or its disk is full.
	Broken
	// Isolated means that the replica has been without a leader, or without the entries that it lacks, for longer than an
	// election takes.
	Isolated
	Working
)

// Replica describes the local replica of one group.
type Replica struct {
	Condition Condition
	Leader    raft.PeerID
	// Index is the log index of the replica's configuration.
	Index raft.Index
	// Voters lists the group's voters. They come from the local configuration if this process is a voter in it, and
	// otherwise from the cluster's directory.
	Voters []raft.PeerID
}

// Own holds the readiness facts that a process knows locally.
type Own struct {
	// Directory describes the local replica of the directory group. Its Condition is Lacking while that replica may be
	// incomplete.
	Directory Replica
	// Groups describes the local replica of each group that this process stores, is a member of, or may be needed by
	// (see [Readiness.Concerns]).
	Groups map[raft.GroupID]Replica
}

// Answers holds the other processes' replies to a readiness check. They are requested after the local state has been
// read.
type Answers struct {
	Reports balance.Cluster
	Silent  []raft.PeerID
	// Drained lists the processes from which an operator wants all replicas moved.
	Drained []raft.PeerID
	// Led is true if some process knows a leader of the directory group.
	Led bool
}

// Readiness decides whether a process is ready. Once a group's leader has confirmed that the local replica works, the
// answer is cached. So checking a healthy process sends no requests.
type Readiness struct {
	ID     raft.PeerID
	Voters int // the number of voters that each group should have
	// Empty is true if the process started without any replicas, and has not passed a readiness check since.
	Empty bool
	// Patience is how long a replica may be unavailable before its process stops being ready. This grace period hides
	// brief gaps during group creations, replica moves and elections. A Broken replica gets no grace period.
	Patience time.Duration

	wasReady bool
	// confirmed is the set of groups whose leader has confirmed that this process's replica is healthy.
	confirmed map[raft.GroupID]bool
	// missed maps each group that needs a working replica on this process, but has none, to the time when that began.
	missed map[raft.GroupID]time.Duration
}

// Concerns reports whether the readiness check must cover g even without a local replica. Until the process is first
// ready, it covers all groups. Later it covers those that needed a replica here at the last check.
func (r *Readiness) Concerns(g raft.GroupID) bool {
	_, missed := r.missed[g]
	return missed || !r.wasReady
}

// Doubts returns, in no order, the groups whose local replica is not confirmed to be healthy. The second result reports
// whether the readiness check must query other processes.
func (r *Readiness) Doubts(own Own) (groups []raft.GroupID, ask bool) {
	for g, replica := range own.Groups {
		if replica.Condition != Working || !r.confirmed[g] {
			groups = append(groups, g)
		}
	}
	return groups, len(groups) > 0 || !r.wasReady || own.Directory.Condition != Working
}

// Judge returns an error if the process is not ready. The error is shown to unauthenticated clients, so it names no
// group. One affected group is returned separately, for logging.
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
		missed[g] = since
		if now-since >= r.Patience {
			count++
			if example == "" || g < example {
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

// confirms reports whether the leader's report shows that the local replica is healthy, and is a member of a committed
// configuration.
func (r *Readiness) confirms(leader *balance.Group, own Replica) bool {
	return leader != nil && !leader.Changing && own.Index >= leader.Index &&
		leader.CheckTarget(r.ID) == nil && !slices.Contains(leader.Unconfirmed, r.ID)
}

// whyMissed returns an error if a group needs a healthy replica on this process. Call it only if no such replica is
// confirmed. The last argument is true if the previous check failed for this group.
func (r *Readiness) whyMissed(
	own Replica, leader *balance.Group, views map[raft.PeerID]*balance.Group, a Answers, before bool,
) error {
	if leader != nil {
		switch voters := votersOf(leader); {
		case slices.Contains(voters, r.ID):
			return [...]error{errLacking, errBroken, errBehind, errBehind}[own.Condition]
		case r.awaits(voters, leader.Recovered(), a),
			// Stay unready if the group is now short of a voter. The faulty local replica was removed, and will be
			// rebuilt here.
			before && r.lostVoter(voters, false):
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
			if !v.Empty && ((len(v.Members) == 0 && slices.Contains(own.Voters, r.ID)) ||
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
		// A broken local replica makes this process unready only if a majority of the group's voters may still work.
		sound := 0
		for _, id := range own.Voters {
			if v := views[id]; silent(id) || (v != nil && !v.Broken(id)) {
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

// awaits reports whether this process must stay unready until a group has all its voters. That applies only to a new,
// empty process, which may be the replacement for a lost voter.
func (r *Readiness) awaits(voters []raft.PeerID, recovered bool, a Answers) bool {
	gone := func(id raft.PeerID) bool { return a.Reports[id] == nil }
	return r.Empty && !r.wasReady && len(voters) > 0 && !slices.Contains(a.Drained, r.ID) &&
		!slices.Contains(voters, r.ID) &&
		(r.lostVoter(voters, recovered) || slices.ContainsFunc(voters, gone))
}

// lostVoter reports whether a group has too few voters because one was removed.
//
// An odd count is a loss only after a forced recovery. Otherwise an operator may just be raising the replica count, and
// the new setting may not have reached every process yet.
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
