// Package directory is the state machine of a cluster's directory group: it lists the processes, and the groups that
// should exist. It has no I/O and no clock. Package cluster replicates it, and acts on it. See
// docs/internals/decisions/0025-the-directory.md.
package directory

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/raft"
)

// GroupID is the ID of the directory group.
const GroupID raft.GroupID = "jraft.directory"

// The limits of a cluster. Commands carry them, so that a release may change them.
const (
	MaxProcesses = 256
	MaxGroups    = 100_000
)

// MaxNameBytes is the maximum length of a group's name. It leaves room in a group ID for the suffix that [NewID] adds.
const MaxNameBytes = 48

// ErrNoGroup is documented at cluster.ErrNoGroup.
var ErrNoGroup = bridge.ErrNoGroup

// Process is the record of a process. The process itself reports all fields except State and NoLeaders.
type Process struct {
	ID        raft.PeerID       `json:"id"`
	Addr      string            `json:"addr"`
	Zone      string            `json:"zone,omitempty"` // if empty, the process is a zone of its own
	Labels    map[string]string `json:"labels,omitempty"`
	MaxGroups int               `json:"max_groups"`
	Run       uint64            `json:"run,string"` // the run ID, chosen anew at each start
	State     notice.State      `json:"state,omitempty"`
	NoLeaders bool              `json:"no_leaders,omitempty"` // leads a group only if no other voter can
}

// Peer returns the process as a member.
func (p Process) Peer() raft.Peer { return raft.Peer{ID: p.ID, Addr: p.Addr} }

// Phase is the stage of a group's lifecycle.
type Phase string

// The phases, in order. Only a Ready group gets requests, so a Placing or Founding group has no data, and can be
// abandoned at any time. [State.GivenUp] describes an exception after a rollback.
const (
	Placing  Phase = "placing"  // the group has only a name
	Founding Phase = "founding" // the initial voters elect their first leader
	Found    Phase = "found"    // created by an earlier directory group, and not yet seen to work
	Ready    Phase = "ready"
	Deleting Phase = "deleting" // the group may still have a majority
)

// Group is the record of a group. Its slices are never changed in place.
type Group struct {
	Name    string       `json:"name"`
	ID      raft.GroupID `json:"id,omitempty"` // the Raft group's ID; empty while Placing
	Phase   Phase        `json:"phase"`
	Created raft.Index   `json:"created"` // the index of the command that created this record
	Changed raft.Index   `json:"changed"` // the index of the command that last changed it

	Founders []Founder `json:"founders,omitempty"` // the initial voters, set only while Founding
	// First is the index at which the log of a staged group begins. The group is not placed while First is 0.
	First raft.Index `json:"first,omitempty"`
	// Origin is the ID that the group had before the first restore replaced it. It is empty if no restore has done so.
	Origin raft.GroupID `json:"origin,omitempty"`
	// Life is the life ID of an adopted group. It distinguishes the group from others with the same ID on other Hosts.
	Life uint64 `json:"life,string,omitempty"`

	// Replicas lists the members to which requests are routed. They come from the configuration at index Conf, which a
	// leader reported in Term. Voters is the number of voters in that configuration. The group may have moved since.
	Replicas []raft.PeerID `json:"replicas,omitempty"`
	Voters   int           `json:"voters,omitempty"`
	Conf     raft.Index    `json:"conf,omitempty"`
	Term     raft.Term     `json:"term,omitempty"`

	// Joining lists the targets of moves. Format version 1 adds them to Replicas when it deletes the group.
	Joining []raft.PeerID `json:"joining,omitempty"`
	// ByLog is true if a Deleting group stops by committing an entry in its own log. Otherwise see [Group.Counted].
	ByLog bool `json:"by_log,omitempty"`
}

// Lineage returns an ID that stays the same when a restore replaces the group. If the group is deleted and its name is
// used again, the new group has another lineage.
func (g Group) Lineage() raft.GroupID { return cmp.Or(g.Origin, g.ID) }

// Lists reports whether a process is one of the Replicas.
func (g Group) Lists(id raft.PeerID) bool { return slices.Contains(g.Replicas, id) }

// Founder is an initial voter of a group. The process may bootstrap the group only while it has this run ID.
type Founder struct {
	ID   raft.PeerID `json:"id"`
	Addr string      `json:"addr"`
	Run  uint64      `json:"run,string"`
}

// Series is a sequence of group IDs that share a tag; see [NewID]. The numbers 1 to Last have been issued.
type Series struct {
	Tag  string `json:"tag"`
	Last uint64 `json:"last"`
	// GivenUp lists the numbers of abandoned bootstrap attempts in ascending order. Consecutive numbers share a span,
	// so the list does not grow while a cluster keeps failing to bootstrap groups.
	GivenUp []Span `json:"given_up,omitempty"`
}

// Span is the numbers from First to Last.
type Span struct {
	First uint64 `json:"first"`
	Last  uint64 `json:"last"`
}

// Tombstone records the deletion of an adopted group.
type Tombstone struct {
	ID   raft.GroupID `json:"id"`
	Life uint64       `json:"life,string,omitempty"`
}

const (
	// TagBytes is the length of a series' tag.
	TagBytes = 6
	// MaxInSeries is the highest number that fits into an id.
	MaxInSeries = 99_999_999
	// maxSeries limits how many [Series] the state remembers, and is part of the format. Once a series is dropped,
	// leftover replicas of its deleted groups are never removed.
	maxSeries = 4096
	// maxDeparted limits State.departed, and is part of the format. A process that was dropped from that list rejoins
	// in the state that it reports itself.
	maxDeparted = 4096
)

// NewID returns the Raft group ID for one attempt to create a group. No two attempts share an ID.
func NewID(name, tag string, number uint64) raft.GroupID {
	return raft.GroupID(fmt.Sprintf("%s.%s-%d", name, tag, number))
}

// splitID undoes NewID.
func splitID(id raft.GroupID) (name, tag string, number uint64, ok bool) {
	dot := strings.LastIndexByte(string(id), '.')
	tag, digits, _ := strings.Cut(string(id[dot+1:]), "-")
	number, err := strconv.ParseUint(digits, 10, 64)
	if dot < 1 || len(tag) != TagBytes || err != nil || digits[0] == '0' {
		return "", "", 0, false
	}
	return string(id[:dot]), tag, number, true
}

// State is the directory group's state at one index of its log. Its zero value is not usable, see [New].
type State struct {
	Index  raft.Index // the index of the last applied command
	Paused bool       // nothing is repaired or balanced

	version   uint32 // see [Command.Version]
	processes map[raft.PeerID]Process
	groups    map[string]Group
	// series is sorted oldest first. The GivenUp lists are never modified in place.
	series []Series
	// departed lists the processes that were forgotten while drained or retired, oldest first.
	departed []SetState
	// tombstones holds the deleted groups whose IDs belong to no series.
	tombstones map[raft.GroupID]Tombstone
	// reserved maps each name that is [State.Reserved] to the index at which its group ended.
	reserved map[string]raft.Index

	// The remaining fields are derived from groups.
	names  map[raft.GroupID]string
	load   map[raft.PeerID]int
	phases map[Phase]map[string]bool
}

// New returns an empty State.
func New() *State {
	return &State{
		version: 1, processes: map[raft.PeerID]Process{}, groups: map[string]Group{},
		tombstones: map[raft.GroupID]Tombstone{}, names: map[raft.GroupID]string{},
		load: map[raft.PeerID]int{}, reserved: map[string]raft.Index{},
		phases: map[Phase]map[string]bool{
			Placing: {}, Founding: {}, Found: {}, Ready: {}, Deleting: {},
		},
	}
}

// Process returns the record of a process.
func (s *State) Process(id raft.PeerID) (Process, bool) {
	p, ok := s.processes[id]
	return p, ok
}

// Processes returns all processes, sorted by id.
func (s *State) Processes() (all []Process) {
	for _, id := range slices.Sorted(maps.Keys(s.processes)) {
		all = append(all, s.processes[id])
	}
	return all
}

// Peers returns the registered processes among ids, with their addresses.
func (s *State) Peers(ids []raft.PeerID) (peers []raft.Peer) {
	for _, id := range ids {
		if p, ok := s.processes[id]; ok {
			peers = append(peers, p.Peer())
		}
	}
	return peers
}

// Load returns how many groups list a process.
func (s *State) Load(id raft.PeerID) int { return s.load[id] }

// Group returns the record of a name.
func (s *State) Group(name string) (Group, bool) {
	g, ok := s.groups[name]
	return g, ok
}

// GroupByID returns the record with this Raft group ID.
func (s *State) GroupByID(id raft.GroupID) (Group, bool) { return s.Group(s.names[id]) }

// Groups yields the groups of all phases, in no order.
func (s *State) Groups() iter.Seq[Group] { return maps.Values(s.groups) }

// Len returns the number of groups, of all phases.
func (s *State) Len() int { return len(s.groups) }

// In yields the groups in a phase, in no order.
func (s *State) In(phase Phase) iter.Seq[Group] {
	return func(yield func(Group) bool) {
		for name := range s.phases[phase] {
			if !yield(s.groups[name]) {
				return
			}
		}
	}
}

// Issued returns the last number issued in the series with this tag, or 0 if there is no such series.
func (s *State) Issued(tag string) uint64 {
	if at := s.seriesAt(tag); at >= 0 {
		return s.series[at].Last
	}
	return 0
}

func (s *State) seriesAt(tag string) int {
	return slices.IndexFunc(s.series, func(x Series) bool { return x.Tag == tag })
}

// ended reports whether a Raft group once had a record and no longer has one. givenUp is true if its bootstrap was
// abandoned.
func (s *State) ended(id raft.GroupID) (ended, givenUp bool) {
	if _, recorded := s.names[id]; recorded {
		return false, false
	}
	if _, tombstones := s.tombstones[id]; tombstones {
		return true, false
	}
	_, tag, number, ok := splitID(id)
	if !ok || number > s.Issued(tag) {
		return false, false
	}
	_, givenUp = findSpan(s.series[s.seriesAt(tag)].GivenUp, number)
	return true, givenUp
}

// findSpan returns the position of the span that contains number, or the position at which it would be inserted.
func findSpan(spans []Span, number uint64) (at int, found bool) {
	at, _ = slices.BinarySearchFunc(spans, number,
		func(s Span, n uint64) int { return cmp.Compare(s.Last, n) })
	return at, at < len(spans) && spans[at].First <= number
}

// giveUp records that the bootstrap of a group was abandoned. It ignores IDs whose series is no longer remembered.
func (s *State) giveUp(id raft.GroupID) {
	_, tag, number, ok := splitID(id)
	if !ok || number > s.Issued(tag) {
		return
	}
	series := &s.series[s.seriesAt(tag)]
	spans := series.GivenUp
	from, found := findSpan(spans, number)
	if found {
		return
	}
	to, joined := from, Span{number, number}
	if to < len(spans) && spans[to].First == number+1 {
		joined.Last, to = spans[to].Last, to+1
	}
	if from > 0 && spans[from-1].Last == number-1 {
		joined.First, from = spans[from-1].First, from-1
	}
	series.GivenUp = slices.Concat(spans[:from], []Span{joined}, spans[to:])
}

// Dead reports whether a Raft group was deleted. Deletion is final, so even a stale copy of the state is right if it
// returns true. An unknown group is not dead.
func (s *State) Dead(id raft.GroupID) bool {
	ended, givenUp := s.ended(id)
	return ended && !givenUp
}

// GivenUp reports whether the bootstrap of a Raft group was abandoned. That is not a deletion: after a rollback, the
// directory group may abandon a group that had been Ready. So only replicas without data may be dropped, and the group
// can be adopted.
func (s *State) GivenUp(id raft.GroupID) bool {
	_, givenUp := s.ended(id)
	return givenUp
}

// Life returns the life ID of an adopted group, even after its deletion. It returns 0 for other groups.
func (s *State) Life(id raft.GroupID) uint64 {
	g, _ := s.GroupByID(id)
	return cmp.Or(g.Life, s.tombstones[id].Life)
}

// MarkedTag reports whether a tag looks generated: it begins with a digit, and its checksum is a multiple of 32. This
// distinguishes generated IDs from one like "db.shards-1" that a program has chosen.
func MarkedTag(tag string) bool {
	return '0' <= tag[0] && tag[0] <= '9' && raft.Checksum([]byte(tag))%32 == 0
}

// NameOf returns the name of a Raft group. For a group without a record, it returns the name within a generated ID, or
// else the whole ID.
func (s *State) NameOf(id raft.GroupID) string {
	if name, ok := s.names[id]; ok {
		return RealName(name)
	}
	if name, tag, _, ok := splitID(id); ok && MarkedTag(tag) {
		return name
	}
	return string(id)
}

// put adds or replaces a record.
func (s *State) put(g Group) {
	s.remove(g.Name)
	s.groups[g.Name] = g
	if g.ID != "" {
		s.names[g.ID] = g.Name
	}
	s.phases[g.Phase][g.Name] = true
	for _, id := range g.Replicas {
		s.load[id]++
	}
}

func (s *State) remove(name string) {
	g := s.groups[name]
	delete(s.groups, name)
	delete(s.names, g.ID)
	delete(s.phases[g.Phase], name)
	for _, id := range g.Replicas {
		if s.load[id]--; s.load[id] == 0 {
			delete(s.load, id)
		}
	}
}
