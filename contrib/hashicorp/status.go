//go:build go1.27

package raft

import (
	"fmt"
	"strconv"
	"time"

	"github.com/jraft-go/jraft/node"
	jraft "github.com/jraft-go/jraft/raft"
)

// State returns the role of this member. A nonvoter is a [Follower].
func (r *Raft) State() RaftState { return r.stateOf(new(r.Node().Status())) }

func (r *Raft) stateOf(s *node.Status) RaftState {
	switch {
	case r.life.Err() != nil:
		return Shutdown
	case s.Role == node.Leader:
		return Leader
	case s.Role == node.Candidate, s.Role == node.PreCandidate:
		return Candidate
	}
	return Follower
}

// LeaderWithID returns the address and the id of the leader. Both are empty if no leader is known.
//
// The address is that in the configuration, unless the transport has a [ServerAddressProvider] and the leader runs at
// another address. The leader then returns the address of its transport. A follower returns the address at which it has
// last dialed the leader, from a round trip after it has learned of that leader.
func (r *Raft) LeaderWithID() (ServerAddress, ServerID) {
	leader := r.leaderOf(new(r.Node().Status()))
	return leader.LeaderAddr, leader.LeaderID
}

func (r *Raft) leaderOf(s *node.Status) LeaderObservation {
	if r.life.Err() != nil || s.Leader.Addr == "" {
		return LeaderObservation{}
	}
	addr := r.leaderAddress(s)
	return LeaderObservation{Leader: addr, LeaderAddr: addr, LeaderID: ServerID(s.Leader.ID)}
}

// Leader returns the address of the leader, see [Raft.LeaderWithID].
func (r *Raft) Leader() ServerAddress {
	addr, _ := r.LeaderWithID()
	return addr
}

// LastContact returns when this follower last heard a leader, or was the leader itself.
func (r *Raft) LastContact() time.Time { return r.lastContact(new(r.Node().Status())) }

func (r *Raft) lastContact(s *node.Status) time.Time {
	// The member has only just stepped down, and the time of that has not been recorded yet. Report the current time.
	if r.machine.leads.Load() != 0 && s.Role != node.Leader {
		return time.Now()
	}
	if led := r.ledUntil.Load(); led != nil && led.After(s.LeaderContact) {
		return *led
	}
	return s.LeaderContact
}

// lastStored returns the index of the newest entry in the program's LogStore or SnapshotStore.
func (r *Raft) lastStored() jraft.Index {
	return max(r.logs.stored.lastIndex(), r.snapshots.current().Last.Index)
}

// storedStatus returns the node's status, with its last, commit and applied indexes corrected to match the program's
// own stores and FSM. The indexes are lowered to exclude entries that are not in the LogStore yet. They are raised if
// the FSM is ahead of the node, for example after restoring a snapshot.
func (r *Raft) storedStatus() node.Status {
	s, ahead := r.Node().Status(), jraft.Index(r.machine.ahead.Load())
	current := jraft.Index(r.machine.current.Load())
	s.Last = max(min(s.Last, r.lastStored()), ahead, current)
	s.Applied = max(min(s.Applied, s.Last), ahead)
	s.Commit = max(min(s.Commit, s.Durable, s.Last), s.Applied, current)
	return s
}

// CurrentTerm returns this member's term.
func (r *Raft) CurrentTerm() uint64 { return uint64(r.Node().Status().Term) }

// LastIndex returns the index of the newest entry, in the log or in a snapshot.
func (r *Raft) LastIndex() uint64 { return uint64(r.storedStatus().Last) }

// CommitIndex returns the index of the newest entry that is stored, and known to be committed.
func (r *Raft) CommitIndex() uint64 { return uint64(r.storedStatus().Commit) }

// AppliedIndex returns the index of the newest entry that has been applied.
func (r *Raft) AppliedIndex() uint64 { return uint64(r.storedStatus().Applied) }

// String returns address and role.
func (r *Raft) String() string {
	return "Node at " + string(r.carrier.LocalAddr()) + " [" + r.State().String() + "]"
}

// Stats returns the member's status, with the same map keys as in hashicorp/raft. The value of "fsm_pending" is the
// number of entries that are committed but not yet applied.
func (r *Raft) Stats() map[string]string {
	s := r.storedStatus()
	stats := map[string]string{
		"state": r.stateOf(&s).String(), "num_peers": "0", "last_contact": "never",
		"latest_configuration": fmt.Sprintf("%+v", theirConfiguration(s.Configuration).Servers),
	}
	for key, n := range map[string]uint64{
		"applied_index":              uint64(s.Applied),
		"commit_index":               uint64(s.Commit),
		"fsm_pending":                uint64(s.Commit - s.Applied),
		"last_log_index":             uint64(s.Last),
		"last_log_term":              uint64(s.LastTerm),
		"last_snapshot_index":        uint64(s.Snapshot.Last.Index),
		"last_snapshot_term":         uint64(s.Snapshot.Last.Term),
		"latest_configuration_index": uint64(s.Configuration.Index),
		"protocol_version":           ProtocolVersionMax,
		"protocol_version_max":       ProtocolVersionMax,
		"protocol_version_min":       ProtocolVersionMax,
		"snapshot_version_max":       SnapshotVersionMax,
		"snapshot_version_min":       SnapshotVersionMax,
		"term":                       uint64(s.Term),
	} {
		stats[key] = strconv.FormatUint(n, 10)
	}
	if s.Configuration.IsVoter(s.ID) {
		stats["num_peers"] = strconv.Itoa(len(s.Configuration.Voters) - 1)
	}
	if s.Role == node.Leader {
		stats["last_contact"] = "0"
	} else if at := r.lastContact(&s); !at.IsZero() {
		stats["last_contact"] = time.Since(at).String()
	}
	return stats
}
