// Package notice stores two kinds of operator decision, called notices: that a group is deleted, and whether a process
// may have replicas.
//
// The affected group or process can't be the only one to store a notice, because it may be gone or down. So every Host
// keeps all notices in a [Board], and boards are merged. Merging gives the same result in any order, so a late or
// repeated copy does no harm.
package notice

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// State says whether replicas may be placed on a process.
type State string

// These values of [State] are stored on disk, so they must not change.
const (
	Active State = "active"
	// Drained means that the process accepts no replicas until an operator makes it active again.
	Drained State = "drained"
	// Retired means that the process never accepts replicas again.
	Retired State = "retired"
)

// states lists the states by rising precedence, which decides between two records with the same Seq.
var states = []State{Active, Drained, Retired}

// Process records whether replicas may be placed on a process.
type Process struct {
	ID    raft.PeerID `json:"id"`
	State State       `json:"state"`
	// Seq orders the records: a higher value is newer. See [Board.Next].
	Seq uint64 `json:"seq"`
}

// Deletion records that a group was deleted. It includes the group's random ID (Life), so it does not affect a later
// group of the same name.
type Deletion struct {
	Group raft.GroupID `json:"group"`
	Life  uint64       `json:"life,string"`
	Seq   uint64       `json:"seq"`
}

// NoLife stands in for a missing or unknown life ID, the random ID that distinguishes groups of the same name. No group
// is ever assigned this value.
const NoLife = 1

// Board records which groups are deleted, and which processes must take no replicas. Lookups need sorted records, as
// [Board.Merge] returns them. No method modifies its receiver.
type Board struct {
	Processes []Process  `json:"processes,omitempty"`
	Deletions []Deletion `json:"deletions,omitempty"`
}

// These constants limit the records in a [Board], which keeps the newest of each kind. They are part of the format,
// because Hosts with different limits would never agree on the merged records.
const (
	MaxProcesses = 4096
	MaxDeletions = 10_000

	maxSeq = 1 << 53 // larger integers lose precision in some JSON readers
)

// Empty reports whether b contains no records.
func (b Board) Empty() bool { return len(b.Processes)+len(b.Deletions) == 0 }

// Next returns the sequence number for a new record, which makes it newer than all records in b.
func (b Board) Next() (seq uint64) {
	for _, p := range b.Processes {
		seq = max(seq, p.Seq)
	}
	for _, d := range b.Deletions {
		seq = max(seq, d.Seq)
	}
	return min(seq+1, maxSeq)
}

// State returns the recorded state of a process, or Active if there is no record.
func (b Board) State(id raft.PeerID) State {
	if at, found := slices.BinarySearchFunc(b.Processes, Process{ID: id}, byID); found {
		return b.Processes[at].State
	}
	return Active
}

// Deletion looks up the deletion record of the group with the given name and random ID (life).
func (b Board) Deletion(g raft.GroupID, life uint64) (Deletion, bool) {
	at, found := slices.BinarySearchFunc(b.Deletions, Deletion{Group: g, Life: life}, byLife)
	if !found {
		return Deletion{}, false
	}
	return b.Deletions[at], true
}

// Deleted reports whether b records the deletion of the group with the given name and random ID (life).
func (b Board) Deleted(g raft.GroupID, life uint64) bool {
	_, found := b.Deletion(g, life)
	return found
}

// Names reports whether b records the deletion of any group named g.
func (b Board) Names(g raft.GroupID) bool {
	at, _ := slices.BinarySearchFunc(b.Deletions, Deletion{Group: g}, byLife)
	return at < len(b.Deletions) && b.Deletions[at].Group == g
}

// Lives returns the life ID of each deleted group named g. A life ID is the random ID that distinguishes groups of the
// same name.
func (b Board) Lives(g raft.GroupID) (lives []uint64) {
	at, _ := slices.BinarySearchFunc(b.Deletions, Deletion{Group: g}, byLife)
	for ; at < len(b.Deletions) && b.Deletions[at].Group == g; at++ {
		lives = append(lives, b.Deletions[at].Life)
	}
	return lives
}

// Merge returns the union of the records in b and other. Of two records for the same process or group, the newer wins,
// except that the state [Retired] is permanent.
func (b Board) Merge(other Board) Board {
	return Board{
		Processes: merge(b.Processes, other.Processes, byID, byPrecedence, MaxProcesses),
		Deletions: merge(b.Deletions, other.Deletions, byLife, bySeq, MaxDeletions),
	}
}

// Without returns the records of b that are not in other.
func (b Board) Without(other Board) Board {
	return Board{
		Processes: without(b.Processes, other.Processes, byID),
		Deletions: without(b.Deletions, other.Deletions, byLife),
	}
}

// Validate returns an error if any record in b is malformed.
func (b Board) Validate() error {
	check := func(about string, id error, ok bool, seq uint64) error {
		if id == nil && (!ok || seq > maxSeq) {
			return errors.New("the notice about " + about + " is malformed")
		}
		return id
	}
	for _, p := range b.Processes {
		err := check(string(p.ID), p.ID.Validate(), slices.Contains(states, p.State), p.Seq)
		if err != nil {
			return fmt.Errorf("processes: %w", err)
		}
	}
	for _, d := range b.Deletions {
		if err := check(string(d.Group), d.Group.Validate(), d.Life != 0, d.Seq); err != nil {
			return fmt.Errorf("deletions: %w", err)
		}
	}
	return nil
}

func byID(a, b Process) int { return cmp.Compare(a.ID, b.ID) }

func byLife(a, b Deletion) int {
	return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Life, b.Life))
}

func bySeq(a, b Deletion) int { return cmp.Compare(a.Seq, b.Seq) }

// byPrecedence orders two records of a process so that the winner comes last.
func byPrecedence(a, b Process) int {
	strictness := slices.Index(states, a.State) - slices.Index(states, b.State)
	if strictness != 0 && (a.State == Retired || b.State == Retired) {
		return strictness
	}
	return cmp.Or(cmp.Compare(a.Seq, b.Seq), strictness)
}

// merge keeps the record with the highest weight for each key. If more than limit remain, it drops those with the
// lowest weight.
func merge[T any](a, b []T, key, weight func(a, b T) int, limit int) []T {
	all := slices.Concat(a, b)
	slices.SortFunc(all, func(a, b T) int { return cmp.Or(key(a, b), weight(b, a)) })
	all = slices.CompactFunc(all, func(a, b T) bool { return key(a, b) == 0 })
	if len(all) > limit {
		slices.SortFunc(all, func(a, b T) int { return cmp.Or(weight(b, a), key(a, b)) })
		all = all[:limit]
		slices.SortFunc(all, key)
	}
	return all
}

func without[T comparable](all, known []T, key func(a, b T) int) (rest []T) {
	for _, n := range all {
		if at, found := slices.BinarySearchFunc(known, n, key); !found || known[at] != n {
			rest = append(rest, n)
		}
	}
	return rest
}
