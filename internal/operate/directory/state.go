// Package directory is the state machine for a cluster's directory, which lists the processes and the groups that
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

// GroupID is the ID of the directory group, the Raft group that stores the cluster's directory.
const GroupID raft.GroupID = "jraft.directory"

// These are the size limits of a cluster. Commands carry the limit with them, so that members can't diverge if a later
// release changes it.
const (
	MaxProcesses = 256
	MaxGroups    = 100_000
)

// MaxNameBytes is the maximum length of a group's name. It leaves room in a group ID for the suffix that [NewID] adds.
const MaxNameBytes = 48

// ErrNoGroup is documented at cluster.ErrNoGroup.
var ErrNoGroup = bridge.ErrNoGroup

// Process describes a process of the cluster. All fields except State and NoLeaders are self-reported.
type Process struct {
	ID        raft.PeerID       `json:"id"`
	Addr      string            `json:"addr"`
	Zone      string            `json:"zone,omitempty"` // if empty, the process is a zone of its own
	Labels    map[string]string `json:"labels,omitempty"`
	MaxGroups int               `json:"max_groups"`
	// Run is an ID that changes each time the process starts.
	Run   uint64       `json:"run,string"`
	State notice.State `json:"state,omitempty"`
	// NoLeaders is true if the process should lead a group only when no other voter can.
	NoLeaders bool `json:"no_leaders,omitempty"`
}

// Peer returns the process's ID and address.
func (p Process) Peer() raft.Peer { return raft.Peer{ID: p.ID, Addr: p.Addr} }

// Phase is the stage of a group's lifecycle.
type Phase string

// These are the phases of a group, in order. Only a Ready group gets requests, so a group that is still being created
// has no data and can be abandoned. See [State.GivenUp] for an exception.
const (
	// Placing means that the group's initial voters have not been chosen yet.
	Placing Phase = "placing"
	// Founding means that the group is being bootstrapped: its initial voters are electing their first leader.
	Founding Phase = "founding"
	// Found means that the group was discovered on a disk after the cluster's list of groups was lost. It is not yet
	// known to work.
	Found Phase = "found"
	Ready Phase = "ready"
	// Deleting means that the deletion has begun, but a majority of the group's replicas may still be running.
	Deleting Phase = "deleting"
)

// Group is the record of a group. Its slices are never changed in place.
type Group struct {
	Name string `json:"name"`
	// ID is the Raft group's ID. It is empty until the initial voters are chosen.
	ID    raft.GroupID `json:"id,omitempty"`
	Phase Phase        `json:"phase"`
	// Created is the log index of the command that created this record.
	Created raft.Index `json:"created"`
	// Changed is the log index of the command that last modified this record.
	Changed raft.Index `json:"changed"`

	// Founders lists the initial voters. It is set only during bootstrap.
	Founders []Founder `json:"founders,omitempty"`
	// First is the first log index of a group that is being created to restore a backup. Its bootstrap waits until
	// First is set. Other groups have 0.
	First raft.Index `json:"first,omitempty"`
	// Origin is the group's original ID, if restoring a backup has given it a new one. Otherwise it is empty.
	Origin raft.GroupID `json:"origin,omitempty"`
	// Life is a random number that tells apart groups with the same ID. It is set only for existing groups that the
	// cluster has adopted.
	Life uint64 `json:"life,string,omitempty"`

	// Replicas lists the members to which requests are routed, and may be stale. The next three fields describe the
	// configuration it came from: its voter count, its log index, and the reporting leader's term.
	Replicas []raft.PeerID `json:"replicas,omitempty"`
	Voters   int           `json:"voters,omitempty"`
	Conf     raft.Index    `json:"conf,omitempty"`
	Term     raft.Term     `json:"term,omitempty"`

	// Joining lists the processes to which replicas of the group are being moved. Format version 1 needs it to account
	// for all replicas when deleting the group.
	Joining []raft.PeerID `json:"joining,omitempty"`
	// ByLog is true if the group is being deleted by committing a final entry to its log. The older method removes
	// replicas until no majority remains; see [Group.Counted].
	ByLog bool `json:"by_log,omitempty"`
}

// Lineage returns the group's original ID, which survives restoring a backup. Deleting and recreating the group changes
// it.
func (g Group) Lineage() raft.GroupID { return cmp.Or(g.Origin, g.ID) }

// Lists reports whether a process is one of the Replicas.
func (g Group) Lists(id raft.PeerID) bool { return slices.Contains(g.Replicas, id) }

// Founder is an initial voter of a group. Its permission to bootstrap the group ends when its process restarts, which
// changes [Process].Run.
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
	// GivenUp lists the sequence numbers of the groups whose bootstrap was abandoned. Sorted ranges keep the list short
	// when many bootstraps fail in a row.
	GivenUp []Span `json:"given_up,omitempty"`
}

// Span is an inclusive range of the sequence numbers in generated group IDs.
type Span struct {
	First uint64 `json:"first"`
	Last  uint64 `json:"last"`
}

// Tombstone records the deletion of a group that the cluster had adopted rather than created.
type Tombstone struct {
	ID   raft.GroupID `json:"id"`
	Life uint64       `json:"life,string,omitempty"`
}

const (
	// TagBytes is the length of the tag in a generated group ID, which has the form "name.tag-number".
	TagBytes = 6
	// MaxInSeries is the highest sequence number that fits into a generated group ID.
	MaxInSeries = 99_999_999
	// maxSeries limits how many sequences of generated group IDs are remembered. Deleted groups of older sequences are
	// forgotten, so their leftover replicas are never removed. Changing the value changes the replicated format.
	maxSeries = 4096
	// maxDeparted limits how many former processes are remembered as out of service. A forgotten process reports its
	// own state when it rejoins. Changing the value changes the replicated format.
	maxDeparted = 4096
)

// NewID formats a Raft group ID as "name.tag-number". Each attempt to create a group gets a new ID.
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

// State is the cluster's directory of processes and groups at one log index. Create it with [New].
type State struct {
	Index raft.Index // the index of the last applied command
	// Paused is true while an operator has paused automatic repair and balancing.
	Paused bool

	// version is the highest format version among the applied commands; see [Command.Version].
	version   uint32
	processes map[raft.PeerID]Process
	groups    map[string]Group
	// series records which group IDs have been generated, oldest first. Slices inside its elements are never modified
	// in place.
	series []Series
	// departed lists the processes that left the cluster while out of service, oldest first, so that they stay out of
	// service if they rejoin.
	departed []SetState
	// tombstones records deleted groups that the cluster had adopted. Groups that it created need none, because
	// s.series shows that they once existed.
	tombstones map[raft.GroupID]Tombstone
	// reserved holds the group names that can't be reused yet. Each maps to the log index at which the group's deletion
	// finished.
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

// Load returns how many groups have a replica on the process.
func (s *State) Load(id raft.PeerID) int { return s.load[id] }

// Group looks up a group by name.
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

// Issued returns the last sequence number used in group IDs of the form "name.tag-number", or 0 for an unknown tag.
func (s *State) Issued(tag string) uint64 {
	if at := s.seriesAt(tag); at >= 0 {
		return s.series[at].Last
	}
	return 0
}

func (s *State) seriesAt(tag string) int {
	return slices.IndexFunc(s.series, func(x Series) bool { return x.Tag == tag })
}

// ended reports whether a Raft group was removed from the cluster. givenUp is true if the reason was an abandoned
// bootstrap.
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

// findSpan returns the index of the range that contains number, or else the insertion point.
func findSpan(spans []Span, number uint64) (at int, found bool) {
	at, _ = slices.BinarySearchFunc(spans, number,
		func(s Span, n uint64) int { return cmp.Compare(s.Last, n) })
	return at, at < len(spans) && spans[at].First <= number
}

// giveUp records that the bootstrap of a group was abandoned. It ignores unknown IDs.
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

// Dead reports whether a Raft group is known to be deleted. Deletion is final, so a true result is reliable even if s
// is stale.
func (s *State) Dead(id raft.GroupID) bool {
	ended, givenUp := s.ended(id)
	return ended && !givenUp
}

// GivenUp reports whether the bootstrap of a Raft group was abandoned.
//
// The group may hold client data nevertheless, if s was rolled back and forgot that the bootstrap succeeded. So only
// its empty replicas may be removed, and the group may be registered again.
func (s *State) GivenUp(id raft.GroupID) bool {
	_, givenUp := s.ended(id)
	return givenUp
}

// Life returns the random number that tells apart groups with the same ID, even after the group's deletion. It is 0
// unless the cluster adopted the group rather than creating it.
func (s *State) Life(id raft.GroupID) uint64 {
	g, _ := s.GroupByID(id)
	return cmp.Or(g.Life, s.tombstones[id].Life)
}

// MarkedTag reports whether the tag in a group ID "name.tag-number" looks generated by the cluster. An ID that an
// application chose, such as "db.shards-1", is unlikely to pass.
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
		s.load[id]--
		if s.load[id] == 0 {
			delete(s.load, id)
		}
	}
}
