//go:build go1.27

package raft

import (
	"errors"
	"fmt"
	"strings"
	"time"

	jraft "github.com/jraft-go/jraft/raft"
)

// These are the keys in the [StableStore]. The first three are shared with hashicorp/raft.
const (
	keyTerm      = "CurrentTerm"
	keyVoteTerm  = "LastVoteTerm"
	keyCandidate = "LastVoteCand"
	keyLease     = "jraft/lease"
	keySnapshots = "jraft/snapshots"
	keyRestore   = "jraft/restore"
	keyTrial     = "jraft/trial"
	// keyUnrestored has the index of the oldest snapshot that the SnapshotStore may have and the FSM may lack, or 0.
	keyUnrestored = "jraft/unrestored"
)

// theirCandidate is loaded as the member's vote if hashicorp/raft has stored the vote. hashicorp/raft stores the
// candidate's address, whereas jraft needs its id. The placeholder matches no candidate, so the member grants no
// further vote in that term. hashicorp/raft behaves in the same way when it finds a vote stored by jraft.
const theirCandidate = "a-candidate-of-hashicorp-raft"

// candidatePrefix returns the prefix that is stored before the ID of the candidate that this member voted for. It
// contains the term of the vote, so that a candidate from an older term can be recognized.
//
// That is needed because hashicorp/raft stores a vote in two writes: first the term, then the candidate. A crash in
// between leaves the new term next to the old candidate. jraft must not mistake that for a vote in the new term, since
// the candidate's log was never checked.
func candidatePrefix(term jraft.Term) string { return fmt.Sprintf("jraft/%d/", term) }

// optional treats a missing key as a zero value. Stores have no common error value for a missing key, only the text
// "not found".
func optional[T any](value T, err error) (T, error) {
	if err != nil && err.Error() == "not found" {
		return *new(T), nil
	}
	return value, err
}

func loadHardState(s StableStore) (jraft.HardState, error) {
	term, termErr := optional(s.GetUint64([]byte(keyTerm)))
	voteTerm, voteErr := optional(s.GetUint64([]byte(keyVoteTerm)))
	candidate, candidateErr := optional(s.Get([]byte(keyCandidate)))
	lease, leaseErr := optional(s.GetUint64([]byte(keyLease)))
	h := jraft.HardState{
		Term: jraft.Term(max(term, voteTerm)), Lease: time.Duration(lease),
		Incarnation: foreignIncarnation,
	}
	if voteTerm > 0 && voteTerm >= term {
		h.Vote = theirCandidate
		if id, ok := strings.CutPrefix(string(candidate), candidatePrefix(h.Term)); ok {
			h.Vote = jraft.PeerID(id)
		}
	}
	return h, errors.Join(termErr, voteErr, candidateErr, leaseErr)
}

// saveHardState writes the fields in which h differs from old. Keys are written one by one, so the order matters. The
// new current term comes first, and voids the old vote. The term of the new vote comes last, because the vote counts
// only once that is written.
func saveHardState(s StableStore, old, h jraft.HardState) (err error) {
	if h.Incarnation != old.Incarnation {
		return errors.New("can't change this member's incarnation: the stores of hashicorp/raft don't record one")
	}
	if h.Lease != old.Lease {
		err = s.SetUint64([]byte(keyLease), uint64(h.Lease))
	}
	if err == nil && h.Term != old.Term {
		err = s.SetUint64([]byte(keyTerm), uint64(h.Term))
	}
	if err != nil || h.Vote == "" || (h.Vote == old.Vote && h.Term == old.Term) {
		return err
	}
	if err := s.Set([]byte(keyCandidate), []byte(candidatePrefix(h.Term)+string(h.Vote))); err != nil {
		return err
	}
	return s.SetUint64([]byte(keyVoteTerm), uint64(h.Term))
}
