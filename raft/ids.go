package raft

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Term numbers the periods of leadership (§5.1). The first one is 1. Only the first configuration
// of a group has term 0, because no leader wrote it.
type Term uint64

// Index is a position in the log (§5.3). The first entry has index 1; 0 is before the first entry.
type Index uint64

// PeerID identifies a member for as long as its data exists: 1 to 64 characters of [A-Za-z0-9._-],
// colons and square brackets. It may look like an address, but is never dialed, and stays when the
// address changes. Not every id is a valid file name on Windows.
type PeerID string

// GroupID identifies a Raft group: 1 to 64 characters of [A-Za-z0-9._-].
type GroupID string

// SessionID identifies a session; see node.Session. It consists of 16 random characters of [A-Za-z0-9_-], so it can't
// be guessed, and is unique across groups.
type SessionID string

// LogID identifies an entry: no two entries of a group have the same term and index (§5.3, Log
// Matching).
type LogID struct {
	Term  Term
	Index Index
}

// Less reports whether a log that ends with a is less up-to-date than one that ends with b
// (§5.4.1): the term decides, then the index.
func (a LogID) Less(b LogID) bool {
	return a.Term < b.Term || (a.Term == b.Term && a.Index < b.Index)
}

// String returns "term/index".
func (a LogID) String() string {
	return strconv.FormatUint(uint64(a.Term), 10) + "/" + strconv.FormatUint(uint64(a.Index), 10)
}

// MaxIDBytes is the length of the longest peer, group or cluster id.
const MaxIDBytes = 64

// Validate returns an error that says what is wrong with the id, or nil.
func (p PeerID) Validate() error { return validID("peer id", string(p), "._-:[]") }

// Validate returns an error that says what is wrong with the id, or nil.
func (g GroupID) Validate() error { return validID("group id", string(g), "._-") }

// ValidateCluster returns an error that says what is wrong with a cluster id, or nil. It has the
// same alphabet as [GroupID], but may be empty.
func ValidateCluster(id string) error {
	if id == "" {
		return nil
	}
	return validID("cluster id", id, "._-")
}

func validID(what, s, marks string) error {
	if len(s) < 1 || len(s) > MaxIDBytes {
		return fmt.Errorf("raft: %s %.80q has %d characters, allowed are 1 to %d", what, s, len(s),
			MaxIDBytes)
	}
	for _, c := range s {
		switch {
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9':
		case strings.ContainsRune(marks, c):
		default:
			return fmt.Errorf("raft: %s %q contains %q, allowed are letters, digits and any of %q",
				what, s, c, marks)
		}
	}
	return nil
}

// HardState is what a member must remember across restarts, besides its log (Figure 2, "persistent
// state"): its term, and the candidate that it voted for in that term. A store writes all of it or
// nothing.
type HardState struct {
	Term Term
	Vote PeerID // empty if the member has not voted in this term
	// Incarnation is the random ID of the member's data directory; see [Incarnation]. It is set with the first write.
	// It changes only when votes under the old ID must stop counting: after the member has lost acknowledged entries,
	// has changed its address, or was excluded by a forced recovery.
	Incarnation uint64
	// Lease is how long this member has promised a leader to vote for nobody else. After a restart it keeps that
	// promise for the whole duration again, because it does not know how much is left.
	Lease time.Duration
}

// AppendVote encodes all fields except Term, for a store to write, and appends them to b. The encoding starts with
// Vote. If Incarnation or Lease is set, a zero byte and Incarnation follow. If Lease is set, it comes last, in
// nanoseconds. Both numbers take 8 bytes, little endian.
func (h *HardState) AppendVote(b []byte) []byte {
	b = append(b, h.Vote...)
	if h.Incarnation == 0 && h.Lease == 0 {
		return b
	}
	b = binary.LittleEndian.AppendUint64(append(b, 0), h.Incarnation)
	if h.Lease == 0 {
		return b
	}
	return binary.LittleEndian.AppendUint64(b, uint64(h.Lease))
}

// MaxVoteBytes is the size of the longest result of [HardState.AppendVote].
const MaxVoteBytes = MaxIDBytes + 1 + 8 + 8

// SetVote decodes what [HardState.AppendVote] has encoded. No id contains a zero byte.
func (h *HardState) SetVote(b []byte) {
	h.Vote, h.Incarnation, h.Lease = PeerID(b), 0, 0
	vote, rest, _ := bytes.Cut(b, []byte{0})
	if len(rest) < 8 {
		return
	}
	h.Vote, h.Incarnation = PeerID(vote), binary.LittleEndian.Uint64(rest)
	if len(rest) >= 16 {
		h.Lease = time.Duration(binary.LittleEndian.Uint64(rest[8:]))
	}
}
