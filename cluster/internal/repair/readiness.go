package repair

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/operate/balance"
	"github.com/jraft-go/jraft/raft"
)

// A process is ready unless a group misses it. So while all are ready, any one may go, and a
// process that is down, or a replica that is broken, makes no other process unready.
//
// A process that joins with an empty disk may be the successor of one that is gone, which can't be
// unready any longer. So the new one waits until every group has all its voters.

// Condition is what a replica says about itself.
type Condition uint8

// The conditions. A replica that merely lags is Working, or load would make all processes unready.
const (
	Lacking    Condition = iota // it is not stored, or has no vote
	Broken                      // see balance.Group.Broken
	Leaderless                  // for longer than an election takes
	Working
)

// Replica is a process's part in one group.
type Replica struct {
	Condition Condition
	Leader    raft.PeerID
	Index     raft.Index    // of its configuration
	Voters    []raft.PeerID // by that configuration, or else by the directory
}

// Own is what a process knows without asking.
type Own struct {
	Directory Replica // it is Lacking while this process's copy may lack a group
	// Groups has those that the process stores, that list it, and that [Readiness.Concerns].
	Groups map[raft.GroupID]Replica
}

// Answers is what the other processes have said, after [Own] was taken.
type Answers struct {
	Reports balance.Cluster
	Silent  []raft.PeerID
	Drained []raft.PeerID // of either kind
	Led     bool          // one of them has a leader of the directory
}

// Readiness decides whether a process is ready. It remembers what leaders have confirmed, so a
// process whose replicas work asks nobody.
type Readiness struct {
	ID     raft.PeerID
	Voters int  // that each group should have
	Empty  bool // the process has started without replicas, and has not been ready since
	// Patience is for how long a group may miss a process that has been ready, unless the replica is
	// Broken. It covers creations, moves and elections.
	Patience time.Duration

	wasReady  bool
	confirmed map[raft.GroupID]bool          // the leader has seen the replica work
	missed    map[raft.GroupID]time.Duration // since when
}

// Concerns reports whether a group matters although the process has no part in it.
func (r *Readiness) Concerns(g raft.GroupID) bool {
	_, missed := r.missed[g]
	return missed || !r.wasReady
}

// Doubts returns the groups about which the other processes must be asked, in no order, and whether
// they must be asked at all.
func (r *Readiness) Doubts(own Own) (groups []raft.GroupID, ask bool) {
	for g, replica := range own.Groups {
		if replica.Condition != Working || !r.confirmed[g] {
			groups = append(groups, g)
		}
	}
	return groups, len(groups) > 0 || !r.wasReady || own.Directory.Condition != Working
}

// Judge returns why the process is not ready, or nil. The error names no group, because everybody
// may read it; example is for the log.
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
	errNoLeader = errors.New("this process does not keep up with the directory, which others do")
	errCutOff   = errors.New("this process reaches neither the directory nor half of the processes")
	errFewVotes = errors.New("the directory lacks a voter, and this process may have to take its " +
		"place; see raftctl members")
)

// leaderOf returns the view of the newest leader that works, or nil.
func leaderOf(views map[raft.PeerID]*balance.Group) (leader *balance.Group) {
	for id, v := range views {
		if v.Leader == id && !v.Broken(id) && (leader == nil || v.Term > leader.Term) {
			leader = v
		}
	}
	return leader
}

// confirms reports whether a leader counts on the replica, by a committed configuration.
func (r *Readiness) confirms(leader *balance.Group, own Replica) bool {
	return leader != nil && !leader.Changing && own.Index >= leader.Index &&
		leader.CheckTarget(r.ID) == nil && !slices.Contains(leader.Unconfirmed, r.ID)
}

// whyMissed returns why a group would be better off with an unconfirmed replica, or nil.
func (r *Readiness) whyMissed(
	own Replica, leader *balance.Group, views map[raft.PeerID]*balance.Group, a Answers, before bool,
) error {
	if leader != nil {
		switch voters := votersOf(leader); {
		case slices.Contains(voters, r.ID):
			return [...]error{errLacking, errBroken, errBehind, errBehind}[own.Condition]
		case r.awaits(voters, leader.Recovered(), a),
			before && r.lostVoter(voters, false): // it is rebuilt in place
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
	case Broken: // it is missed if the others can elect a leader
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

// short reports whether a voter was removed. Except after a recovery, an odd number is a setting:
// this process may be the first with a higher one, and the groups grow only when the directory's
// leader has that, too.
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
	lead := 1 // of the processes that it reaches, with itself, over the others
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
