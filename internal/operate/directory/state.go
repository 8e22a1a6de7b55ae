// Package directory is the state of a cluster's directory: its processes, and the groups that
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

// GroupID is the id of the directory's own Raft group.
const GroupID raft.GroupID = "jraft.directory"

// The limits of a cluster. Commands carry them, so that a release may change them.
const (
	MaxProcesses = 256
	MaxGroups    = 100_000
)

// MaxNameBytes is the length of the longest name. The rest of an id is for [NewID].
const MaxNameBytes = 48

// ErrNoGroup is documented at cluster.ErrNoGroup.
var ErrNoGroup = bridge.ErrNoGroup

// Process is what the directory knows of a process. All but State and NoLeaders is its own word.
type Process struct {
	ID        raft.PeerID       `json:"id"`
	Addr      string            `json:"addr"`
	Zone      string            `json:"zone,omitempty"` // empty: a zone of its own
	Labels    map[string]string `json:"labels,omitempty"`
	MaxGroups int               `json:"max_groups"`
	Run       uint64            `json:"run,string"` // drawn anew at each start
	State     notice.State      `json:"state,omitempty"`
	NoLeaders bool              `json:"no_leaders,omitempty"` // it leads only where no other can
}

// Peer returns the process as a member.
func (p Process) Peer() raft.Peer { return raft.Peer{ID: p.ID, Addr: p.Addr} }

// Phase says how far a group has come.
type Phase string

// The phases, in their order. Only a group that is Ready gets requests, so one that is Placing or
// Founding has no data, and can be given up at any time. But see [State.GivenUp].
const (
	Placing  Phase = "placing"  // it has only a name
	Founding Phase = "founding" // its founders elect their first leader
	Found    Phase = "found"    // instead of those two: an earlier directory has made it
	Ready    Phase = "ready"
	Deleting Phase = "deleting" // it may still have a majority
)

// Group is the record of a group. Its slices are never changed in place.
type Group struct {
	Name    string       `json:"name"`
	ID      raft.GroupID `json:"id,omitempty"` // of its Raft group; empty while Placing
	Phase   Phase        `json:"phase"`
	Created raft.Index   `json:"created"` // the entry of the directory that has made this record
	Changed raft.Index   `json:"changed"` // and the one that has changed it last

	Founders []Founder `json:"founders,omitempty"` // while Founding
	// First is where the log of a staged group begins. It is not placed while that is 0.
	First raft.Index `json:"first,omitempty"`
	// Origin is the id of the first group that restores have replaced to arrive at this one. It is
	// empty if they have replaced none.
	Origin raft.GroupID `json:"origin,omitempty"`
	// Life is that of the configuration of an adopted group. Other Hosts may have groups of its id.
	Life uint64 `json:"life,string,omitempty"`

	// Replicas is the route: the members of the group's configuration at Term and Conf, which has
	// so many Voters. The group may have moved since.
	Replicas []raft.PeerID `json:"replicas,omitempty"`
	Voters   int           `json:"voters,omitempty"`
	Conf     raft.Index    `json:"conf,omitempty"`
	Term     raft.Term     `json:"term,omitempty"`

	// Joining are the targets of moves, which version 1 adds to the Replicas when it deletes the
	// group.
	Joining []raft.PeerID `json:"joining,omitempty"`
	// ByLog: the group is Deleting, and ends by an entry of its own log. Otherwise see
	// [Group.Counted].
	ByLog bool `json:"by_log,omitempty"`
}

// Lineage identifies a group across restores. A name that is deleted and used again gets another.
func (g Group) Lineage() raft.GroupID { return cmp.Or(g.Origin, g.ID) }

// Lists reports whether a process is one of the Replicas.
func (g Group) Lists(id raft.PeerID) bool { return slices.Contains(g.Replicas, id) }

// Founder is a first voter of a group. Only that run of the process may bootstrap it.
type Founder struct {
	ID   raft.PeerID `json:"id"`
	Addr string      `json:"addr"`
	Run  uint64      `json:"run,string"`
}

// Series says that the ids with this tag, and the numbers 1 to Last, were given to groups.
type Series struct {
	Tag  string `json:"tag"`
	Last uint64 `json:"last"`
	// GivenUp are the numbers of the foundings that were given up, ascending. Those of a cluster that
	// can found nothing follow each other, so they take no more room as time passes.
	GivenUp []Span `json:"given_up,omitempty"`
}

// Span is the numbers from First to Last.
type Span struct {
	First uint64 `json:"first"`
	Last  uint64 `json:"last"`
}

// Tombstone is a deleted group that was adopted.
type Tombstone struct {
	ID   raft.GroupID `json:"id"`
	Life uint64       `json:"life,string,omitempty"`
}

const (
	// TagBytes is the length of a series' tag.
	TagBytes = 6
	// MaxInSeries is the highest number that fits into an id.
	MaxInSeries = 99_999_999
	// maxSeries is part of the format. Replicas from a series that was forgotten are kept.
	maxSeries = 4096
	// maxDeparted is part of the format. A process that has dropped out returns with its own word.
	maxDeparted = 4096
)

// NewID returns the id of a Raft group: no other attempt to create any group has the same.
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

// State is the directory at one point of its log. Its zero value is not usable, see [New].
type State struct {
	Index  raft.Index // of the last command
	Paused bool       // nothing is repaired or balanced

	version    uint32 // see [Command.Version]
	processes  map[raft.PeerID]Process
	groups     map[string]Group
	series     []Series                   // the oldest first; no list in them is changed in place
	departed   []SetState                 // forgotten while drained or retired; the oldest first
	tombstones map[raft.GroupID]Tombstone // deleted groups that no series speaks for
	reserved   map[string]raft.Index      // see [State.Reserved]; the entry that has ended the group

	// These follow from groups.
	names  map[raft.GroupID]string
	load   map[raft.PeerID]int
	phases map[Phase]map[string]bool
}

// New returns an empty directory.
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

// Peers returns those of the processes that the directory knows, with their addresses.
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

// GroupByID returns the record that has a Raft group.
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

// Issued returns the last number of a series; 0: there is no such series.
func (s *State) Issued(tag string) uint64 {
	if at := s.seriesAt(tag); at >= 0 {
		return s.series[at].Last
	}
	return 0
}

func (s *State) seriesAt(tag string) int {
	return slices.IndexFunc(s.series, func(x Series) bool { return x.Tag == tag })
}

// ended reports whether the directory has had a Raft group and has it no longer, and if so, whether
// it has given up its founding.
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

// findSpan returns the position of the span that has a number, or where that would be.
func findSpan(spans []Span, number uint64) (at int, found bool) {
	at, _ = slices.BinarySearchFunc(spans, number,
		func(s Span, n uint64) int { return cmp.Compare(s.Last, n) })
	return at, at < len(spans) && spans[at].First <= number
}

// giveUp notes that a founding has failed. An id from a series that was forgotten needs no note.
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

// Dead reports whether a Raft group was deleted. That is final, so a stale copy may be asked. A
// group that the directory has never heard of is not dead.
func (s *State) Dead(id raft.GroupID) bool {
	ended, givenUp := s.ended(id)
	return ended && !givenUp
}

// GivenUp reports whether the founding of a Raft group was given up. Nobody has asked for its
// deletion, and a directory that has gone back in time may give up a group that has been Ready. So
// only a replica without data may be dropped, and the group can be adopted.
func (s *State) GivenUp(id raft.GroupID) bool {
	_, givenUp := s.ended(id)
	return givenUp
}

// Life returns the life of an adopted group, also after its deletion; else 0.
func (s *State) Life(id raft.GroupID) uint64 {
	g, _ := s.GroupByID(id)
	return cmp.Or(g.Life, s.tombstones[id].Life)
}

// MarkedTag reports whether a tag has the marks that leaders give to theirs: a digit first, and a
// round checksum. They tell such an id from one like "db.shards-1", which a program has chosen.
func MarkedTag(tag string) bool {
	return '0' <= tag[0] && tag[0] <= '9' && raft.Checksum([]byte(tag))%32 == 0
}

// NameOf returns the name of a Raft group. If the directory does not have the group, that is the
// name under which another directory has created it, or else the id.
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
