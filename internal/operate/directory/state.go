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

// These are the size limits of a cluster. The proposer copies the limit into each command, so that all members apply
// the command alike even if a later release changes the values.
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
	// NoLeaders is true if the process should lead a group only when no other voter can.
	NoLeaders bool `json:"no_leaders,omitempty"`
}

// Peer returns the process as a member.
func (p Process) Peer() raft.Peer { return raft.Peer{ID: p.ID, Addr: p.Addr} }

// Phase is the stage of a group's lifecycle.
type Phase string

// These are the phases of a group, in order. Only a Ready group gets requests. So a group in the phase Placing or
// Founding has no data, and can be abandoned at any time. The exception is a catalog that was rolled back to an earlier
// state; see [State.GivenUp].
const (
	Placing Phase = "placing" // the group has only a name
	// Founding means that the group is being bootstrapped: its initial voters are electing their first leader.
	Founding Phase = "founding"
	// Found means that a process has found the group on its disk, left over from before the cluster's catalog was
	// recreated. The group is not yet known to work.
	Found Phase = "found"
	Ready Phase = "ready"
	// Deleting means that the deletion has begun, but a majority of the group's replicas may still be running.
	Deleting Phase = "deleting"
)

// Group is the record of a group. Its slices are never changed in place.
type Group struct {
	Name    string       `json:"name"`
	ID      raft.GroupID `json:"id,omitempty"` // the Raft group's ID; empty while Placing
	Phase   Phase        `json:"phase"`
	Created raft.Index   `json:"created"` // the index of the command that created this record
	// Changed is the log index of the command that last modified this record.
	Changed raft.Index `json:"changed"`

	Founders []Founder `json:"founders,omitempty"` // the initial voters, set only while Founding
	// First is set while the group is the target of a restore, and is the index at which its log begins. Such a group
	// is not bootstrapped while First is 0.
	First raft.Index `json:"first,omitempty"`
	// Origin is the ID that the group had before the first restore replaced it. It is empty if no restore has done so.
	Origin raft.GroupID `json:"origin,omitempty"`
	// Life is the random ID that the group's first leader chose, which distinguishes it from unrelated groups with the
	// same group ID. It is set only if the group existed before it was added to the catalog.
	Life uint64 `json:"life,string,omitempty"`

	// Replicas lists the members to which requests are routed, and may be out of date. It is copied from the group's
	// configuration at log index Conf, as reported by the leader of term Term. Voters is the number of voters in that
	// configuration.
	Replicas []raft.PeerID `json:"replicas,omitempty"`
	Voters   int           `json:"voters,omitempty"`
	Conf     raft.Index    `json:"conf,omitempty"`
	Term     raft.Term     `json:"term,omitempty"`

	// Joining lists the processes to which replicas of the group are being moved. In format version 1, deleting the
	// group adds them to Replicas, so that their replicas are counted too.
	Joining []raft.PeerID `json:"joining,omitempty"`
	// ByLog says how the deletion of the group completes. If it is true, the group commits a final entry in its own
	// log. If it is false, replicas are removed until no majority remains; see [Group.Counted].
	ByLog bool `json:"by_log,omitempty"`
}

// Lineage returns an ID that stays the same when a restore replaces the group. If the group is deleted and its name is
// used again, the new group has another lineage.
func (g Group) Lineage() raft.GroupID { return cmp.Or(g.Origin, g.ID) }

// Lists reports whether a process is one of the Replicas.
func (g Group) Lists(id raft.PeerID) bool { return slices.Contains(g.Replicas, id) }

// Founder is an initial voter of a group. Run identifies one start of the voter's process: after a restart, the process
// may no longer bootstrap the group.
type Founder struct {
	ID   raft.PeerID `json:"id"`
	Addr string      `json:"addr"`
	Run  uint64      `json:"run,string"`
}

// Series tracks the generated group IDs, of the form "name.tag-number", that share one tag; see [NewID]. The numbers 1
// to Last have been issued.
type Series struct {
	Tag  string `json:"tag"`
	Last uint64 `json:"last"`
	// GivenUp lists, in ascending order, the sequence numbers of the group IDs whose bootstrap was abandoned. They are
	// stored as ranges, so that the list does not grow while one bootstrap after another fails.
	GivenUp []Span `json:"given_up,omitempty"`
}

// Span is an inclusive range of the sequence numbers in generated group IDs.
type Span struct {
	First uint64 `json:"first"`
	Last  uint64 `json:"last"`
}

// Tombstone records the deletion of a group whose ID this directory group did not generate.
type Tombstone struct {
	ID   raft.GroupID `json:"id"`
	Life uint64       `json:"life,string,omitempty"`
}

const (
	// TagBytes is the length of the tag in a generated group ID, which has the form "name.tag-number".
	TagBytes = 6
	// MaxInSeries is the highest sequence number that fits into a generated group ID.
	MaxInSeries = 99_999_999
	// maxSeries limits how many sequences of generated group IDs ([Series]) the state remembers. The value is part of
	// the format. Once the oldest sequence is dropped, its deleted groups are no longer recognized as deleted, so their
	// leftover replicas are never removed.
	maxSeries = 4096
	// maxDeparted limits how many removed processes the state remembers as drained or retired. The value is part of the
	// format. If a process rejoins after its entry was evicted, the drain state that it reports itself is used.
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
	Index raft.Index // the index of the last applied command
	// Paused is true while an operator has paused automatic repair and balancing.
	Paused bool

	// version is the highest format version among the applied commands; see [Command.Version].
	version   uint32
	processes map[raft.PeerID]Process
	groups    map[string]Group
	// series lists the sequences of group IDs that have been issued, oldest first. The GivenUp slice of an element is
	// replaced, never modified in place.
	series []Series
	// departed lists the drained or retired processes whose records were removed, oldest first. A process that rejoins
	// gets its state back from this list.
	departed []SetState
	// tombstones records the deleted groups whose IDs this directory group did not generate. A generated ID needs no
	// tombstone, because s.series shows that it was issued.
	tombstones map[raft.GroupID]Tombstone
	// reserved holds the names of deleted groups that may not be reused yet, each with the log index at which the
	// deletion finished.
	reserved map[string]raft.Index

	// The remaining fields are lookup tables that are derived from the groups map.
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

// Issued returns the highest number among the group IDs "name.tag-number" that were issued with this tag, or 0 if the
// tag is unknown.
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

// giveUp records that the bootstrap of a group was abandoned. It does nothing if the state no longer remembers issuing
// the ID.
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

// GivenUp reports whether the bootstrap of a Raft group was abandoned.
//
// Such a group must not be treated as deleted. If the catalog was rolled back to an earlier state, it may have
// abandoned a group that already holds client data. So only empty replicas may be removed, and the group can be added
// to the catalog again.
func (s *State) GivenUp(id raft.GroupID) bool {
	_, givenUp := s.ended(id)
	return givenUp
}

// Life returns the group's life ID, the random ID that its first leader chose, even after the group's deletion. It is
// known only for groups that existed before they were added to the catalog, and is 0 for others.
func (s *State) Life(id raft.GroupID) uint64 {
	g, _ := s.GroupByID(id)
	return cmp.Or(g.Life, s.tombstones[id].Life)
}

// MarkedTag reports whether the tag in a group ID of the form "name.tag-number" looks generated. Generated tags begin
// with a digit, and have a checksum that is a multiple of 32. This distinguishes them from an ID like "db.shards-1"
// that an application has chosen.
func MarkedTag(tag string) bool {
	return '0' <= tag[0] && tag[0] <= '9' && raft.Checksum([]byte(tag))%32 == 0
}

// NameOf returns the name of the group with this ID. If the group has no record, NameOf returns the name part of a
// generated ID ("name.tag-number"), and any other ID unchanged.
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
