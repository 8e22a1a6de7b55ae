package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/jraft-go/jraft/raft"
)

// These states summarize a group's health in one word. They are documented at node.GroupState, and the strings must
// never change. Unstarted is also used as a value of Finding.Kind.
const (
	OK          = "ok"
	Unconfirmed = "unconfirmed"
	Degraded    = "degraded"
	Unavailable = "unavailable"
	Unstarted   = "unstarted"
)

// States lists the states, from the best to the worst.
var States = []string{OK, Unconfirmed, Removed, Degraded, Unstarted, Unavailable}

// CheckStates returns an error if any name is not in [States].
func CheckStates(names []string) error {
	for _, name := range names {
		if rank(name) < 0 {
			return fmt.Errorf("there is no state %q, only %s", name, strings.Join(States, ", "))
		}
	}
	return nil
}

// StateWith returns the health state of a group whose worst problem is of the given kind.
func StateWith(kind string) string {
	switch kind {
	// These problems mean that the reporting member itself can't serve requests.
	case Failed, NoLeader, Blocked, LacksState:
		return Unavailable
	case Stopped, Unstarted:
		return Unstarted
	case Removed, Unconfirmed:
		return kind
	}
	return Degraded
}

// Worse returns the worse of two states.
func Worse(a, b string) string {
	if rank(b) > rank(a) {
		return b
	}
	return a
}

func rank(state string) int { return slices.Index(States, state) }

// NotStarted returns the health finding for a group that is on a Host's disk, but is not running.
func NotStarted(id raft.PeerID) Finding {
	return Finding{id, Unstarted, "the group is stored, but the program has not started it: in a cluster, see " +
		"raftctl groups --problems; otherwise start it, or delete it with Host.Remove"}
}

// MaxExamples limits how many of the affected groups a [Summary] lists.
const MaxExamples = 5

// Summary is a health finding that several groups share. Its text is taken from the group with the lowest ID.
type Summary struct {
	Finding
	Groups   int
	Examples []raft.GroupID // the lowest group IDs
}

// String returns the summary in one line.
func (s Summary) String() string {
	text := Some(s.Examples, s.Groups) + ": "
	if s.Member != "" {
		text += string(s.Member) + ": "
	}
	return text + s.Text
}

// Some describes n groups by their count and the first few names, as in "7 groups (a, b, c, d, e, ...)".
func Some(first []raft.GroupID, n int) string {
	var names []string
	for _, g := range first[:min(len(first), MaxExamples)] {
		names = append(names, string(g))
	}
	if n > len(names) {
		names = append(names, "...")
	}
	if n == 1 {
		return "group " + names[0]
	}
	return fmt.Sprintf("%d groups (%s)", n, strings.Join(names, ", "))
}

// Tally merges the health findings of many groups by member and kind, so that a dead process is reported once instead
// of once per group. The zero value is ready to use.
type Tally struct{ by map[Finding]*tallied }

type tallied struct {
	Summary
	last raft.GroupID
}

// Add counts a finding of the group g, at most once per member and kind. All findings of a group must be added
// consecutively.
func (t *Tally) Add(g raft.GroupID, f Finding) {
	if t.by == nil {
		t.by = map[Finding]*tallied{}
	}
	key := Finding{Member: f.Member, Kind: f.Kind}
	s := t.by[key]
	if s == nil {
		s = &tallied{}
		t.by[key] = s
	} else if s.last == g {
		return
	}
	s.last = g
	s.Groups++
	at, _ := slices.BinarySearch(s.Examples, g)
	if at == 0 {
		s.Finding = f
	}
	s.Examples = slices.Insert(s.Examples, at, g)[:min(s.Groups, MaxExamples)]
}

// Summaries returns the merged findings, the most severe first. Ties go to the finding that affects more groups.
func (t *Tally) Summaries() (list []Summary) {
	for _, s := range t.by {
		list = append(list, s.Summary)
	}
	slices.SortFunc(list, func(a, b Summary) int {
		return cmp.Or(rank(StateWith(b.Kind))-rank(StateWith(a.Kind)), b.Groups-a.Groups,
			cmp.Compare(a.Member, b.Member), cmp.Compare(a.Kind, b.Kind))
	})
	return list
}
