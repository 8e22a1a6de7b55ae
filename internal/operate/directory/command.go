package directory

import (
	"cmp"
	"errors"
	"slices"

	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/raft"
)

// Command is a change to the cluster's directory of groups and processes. Exactly one field is set. Commands are safe
// to repeat.
type Command struct {
	Join     *Join     `json:"join,omitempty"`
	SetState *SetState `json:"set_state,omitempty"`
	// Forget removes the record of a process that is considered lost.
	Forget raft.PeerID `json:"forget,omitempty"`
	Pause  *bool       `json:"pause,omitempty"`
	Create *Create     `json:"create,omitempty"`
	Place  *Place      `json:"place,omitempty"`
	// Ready marks the bootstrap of a new group as complete, after the group has committed an entry.
	Ready  raft.GroupID `json:"ready,omitempty"`
	Assign []Assignment `json:"assign,omitempty"`
	Delete *Delete      `json:"delete,omitempty"`
	Adopt  *Adopt       `json:"adopt,omitempty"`

	Ended []raft.GroupID `json:"ended,omitempty"` // these groups have stopped serving
	// Release allows the names of deleted groups to be reused, if their deletion finished at or before this log index.
	Release raft.Index `json:"release,omitempty"`
	Claim   *Claim     `json:"claim,omitempty"`

	Stage *Stage `json:"stage,omitempty"`
	// Activate is the ID of a new group that has finished loading a backup. It now replaces the old group, and takes
	// over its name.
	Activate raft.GroupID `json:"activate,omitempty"`

	// NoLeaders marks a process that should not lead groups. SetState with notice.Active clears the mark.
	NoLeaders raft.PeerID `json:"no_leaders,omitempty"`

	// Enlist and Dropped track which replicas exist. Only format version 1 needs them, to tell when a deleted group has
	// no replicas left.
	Enlist *Replica `json:"enlist,omitempty"` // this replica of a Ready group is about to be started
	// Dropped reports that a replica of a group that is being deleted is permanently gone.
	Dropped *Replica `json:"dropped,omitempty"`
}

// Join registers a process, or updates its record. An operator's order to keep replicas off the process stays in force.
type Join struct {
	Process Process `json:"process"`
	Limit   int     `json:"limit"` // the maximum number of processes
	// Empty is true if the process started with an empty data directory. It then counts as new, and may host replicas
	// again.
	Empty bool `json:"empty,omitempty"`
}

// SetState sets whether a process may host replicas: yes (active), not for now (drained), or never (retired). Only
// rejoining with an empty data directory undoes the last.
type SetState struct {
	ID    raft.PeerID  `json:"id"`
	State notice.State `json:"state"`
}

// Create registers a new group by name, unless the group exists.
type Create struct {
	Name  string `json:"name"`
	Limit int    `json:"limit"` // the maximum number of groups
}

// Place assigns IDs and initial voters to groups that are new, or whose bootstrap has failed. Each ID is
// "<name>.<Tag>-<n>", where n counts up from First. For each Tag, the numbers must start at 1 and have no gaps.
type Place struct {
	Tag    string      `json:"tag"`
	First  uint64      `json:"first"`
	Groups []Placement `json:"groups"`
}

// Placement names one new group and its initial voters, in a [Place] command.
type Placement struct {
	Name string `json:"name"`
	// Was is the expected log index of the last change to the group's record. On a mismatch, the placement is stale and
	// is ignored.
	Was      raft.Index `json:"was"`
	Founders []Founder  `json:"founders"`
}

// Assignment updates a running group's replica list from a committed configuration. It is ignored unless that
// configuration is newer than the recorded one. See [Group] for the fields.
type Assignment struct {
	ID       raft.GroupID  `json:"id"`
	Replicas []raft.PeerID `json:"replicas"`
	Voters   int           `json:"voters"`
	Conf     raft.Index    `json:"conf"`
	Term     raft.Term     `json:"term,omitempty"` // the term of the leader that reported the configuration
}

// Follows reports whether the assignment's configuration is newer than g's. It compares terms first, because a forced
// recovery from a shorter log can lower the index. Format version 1 has only zero terms.
func (a Assignment) Follows(g Group) bool {
	known := raft.LogID{Term: g.Term, Index: g.Conf}
	return known.Less(raft.LogID{Term: a.Term, Index: a.Conf})
}

// Delete begins to delete a group. It does not affect a later group of the same name.
type Delete struct {
	Name    string     `json:"name"`
	Created raft.Index `json:"created"`
	// ByLog is true if the deleted group must shut down by committing a final log entry; see [Group].
	ByLog bool `json:"by_log,omitempty"`
}

// Replica names the replica of a group on a process.
type Replica struct {
	ID raft.GroupID `json:"id"`
	On raft.PeerID  `json:"on"`
}

// Adopt adds an existing, working Raft group to the cluster's directory. See [Group] for the fields.
type Adopt struct {
	Name     string        `json:"name"`
	ID       raft.GroupID  `json:"id"`
	Replicas []raft.PeerID `json:"replicas"`
	Voters   int           `json:"voters"`
	Conf     raft.Index    `json:"conf"`
	Limit    int           `json:"limit"` // the maximum number of groups
	Life     uint64        `json:"life,string,omitempty"`
}

// Claim adds a group that a process has found on its disk to the cluster's directory. The group is marked [Ready] if
// Works is set, and [Found] otherwise.
type Claim struct {
	Adopt
	Works bool `json:"works,omitempty"`
}

// The errors with which [State.Apply] rejects a command.
var (
	ErrFull      = errors.New("the directory is full")
	ErrStale     = errors.New("the directory has changed meanwhile")
	ErrDeleting  = errors.New("a group of that name is being deleted or restored")
	ErrTaken     = errors.New("another group has that name or id, or it was deleted")
	ErrNoProcess = errors.New("the cluster has no process of that id")
	ErrDrained   = errors.New("the process is drained, and takes no replicas")
	ErrRetired   = errors.New("the process is retired; to use its id again, start it with an empty " +
		"directory")
)

// Changes collects which parts of the state were modified by calls of [State.Apply].
type Changes struct {
	All bool // the state was replaced, so anything may have changed
	// Processes is true if the record of a process has changed, or repair was paused or resumed.
	Processes bool
	Names     []string // the names whose records were changed or removed
	// Groups lists the IDs of the groups whose records were changed or removed. If a group got a new ID, both IDs are
	// listed.
	Groups []raft.GroupID
	// Placed lists the IDs that were just issued to new groups. It is a subset of Groups.
	Placed []raft.GroupID
}

// Apply applies a valid command, and adds what it changed to ch. An error means that the command was rejected.
func (s *State) Apply(index raft.Index, c *Command, ch *Changes) error {
	s.Index, s.version = index, max(s.version, c.Version())
	switch {
	case c.Join != nil:
		ch.Processes = true
		return s.join(c.Join)
	case c.SetState != nil:
		ch.Processes = true
		return s.setState(c.SetState)
	case c.NoLeaders != "":
		ch.Processes = true
		return s.setNoLeaders(c.NoLeaders)
	case c.Forget != "":
		ch.Processes = true
		s.forget(c.Forget, ch)
	case c.Pause != nil:
		ch.Processes, s.Paused = true, *c.Pause
	case c.Create != nil:
		return s.create(c.Create, ch)
	case c.Place != nil:
		return s.place(c.Place, ch)
	case c.Ready != "":
		if g, _ := s.GroupByID(c.Ready); g.Phase == Founding {
			g.Phase, g.Founders = Ready, nil
			s.change(g, ch)
		}
	case c.Enlist != nil:
		return s.enlist(c.Enlist, ch)
	case c.Delete != nil:
		s.delete(c.Delete, ch)
	case c.Dropped != nil:
		g, _ := s.GroupByID(c.Dropped.ID)
		s.drop(g, c.Dropped.On, ch)
	case len(c.Ended) > 0:
		s.noteEnded(c.Ended, ch)
	case c.Release != 0:
		s.release(c.Release)
	case c.Adopt != nil:
		return s.adopt(c.Adopt, Ready, ch)
	case c.Claim != nil:
		return s.claim(c.Claim, ch)
	case c.Stage != nil:
		return s.stage(c.Stage, ch)
	case c.Activate != "":
		return s.activate(c.Activate, ch)
	default:
		s.assign(c.Assign, ch)
	}
	return nil
}

// change stores the modified group record g, and adds the group's name and ID to the change set ch.
func (s *State) change(g Group, ch *Changes) {
	if before := s.groups[g.Name].ID; before != g.ID && before != "" {
		ch.Groups = append(ch.Groups, before)
	}
	if g.ID != "" {
		ch.Groups = append(ch.Groups, g.ID)
	}
	g.Changed, ch.Names = s.Index, append(ch.Names, RealName(g.Name))
	s.put(g)
}

// end removes a group's record, after which [State.Dead] is true for its ID.
func (s *State) end(g Group, ch *Changes) {
	s.remove(g.Name)
	ch.Names = append(ch.Names, RealName(g.Name))
	if g.ID == "" {
		return
	}
	ch.Groups = append(ch.Groups, g.ID)
	if !s.Dead(g.ID) {
		s.tombstones[g.ID] = Tombstone{g.ID, g.Life}
	}
}

func (s *State) join(c *Join) error {
	p := c.Process
	before, known := s.processes[p.ID]
	if !known && len(s.processes) >= c.Limit {
		return ErrFull
	}
	if at := slices.IndexFunc(s.departed, func(d SetState) bool { return d.ID == p.ID }); at >= 0 {
		before.State = s.departed[at].State
		s.departed = slices.Delete(s.departed, at, at+1)
	}
	if c.Empty && before.Run != p.Run {
		before = Process{}
	}
	p.State, p.NoLeaders = cmp.Or(before.State, p.State, notice.Active), before.NoLeaders
	s.processes[p.ID] = p
	return nil
}

func (s *State) setState(c *SetState) error {
	p, known := s.processes[c.ID]
	switch {
	case !known:
		return ErrNoProcess
	case p.State == notice.Retired && c.State != notice.Retired:
		return ErrRetired
	}
	p.State, p.NoLeaders = c.State, p.NoLeaders && c.State != notice.Active
	s.processes[p.ID] = p
	return nil
}

func (s *State) setNoLeaders(id raft.PeerID) error {
	p, known := s.processes[id]
	if !known {
		return ErrNoProcess
	}
	p.NoLeaders = true
	s.processes[id] = p
	return nil
}

// forget removes a process that is considered lost, so that group deletions no longer wait for it. If an operator has
// barred it from hosting replicas, s.departed remembers that: the process may rejoin without knowing of the ban.
func (s *State) forget(id raft.PeerID, ch *Changes) {
	if p, known := s.processes[id]; known && p.State != notice.Active {
		s.departed = append(s.departed[max(0, len(s.departed)+1-maxDeparted):], SetState{id, p.State})
	}
	delete(s.processes, id)
	for _, g := range slices.Collect(s.In(Deleting)) {
		s.drop(g, id, ch)
	}
}

func (s *State) create(c *Create, ch *Changes) error {
	switch g := s.Resolve(c.Name); {
	case g.Phase == Deleting || g.Phase == Restoring:
		return ErrDeleting
	case g.Phase != "":
		return nil
	case len(s.groups) >= c.Limit:
		return ErrFull
	}
	s.change(Group{Name: c.Name, Phase: Placing, Created: s.Index}, ch)
	return nil
}

func (s *State) place(c *Place, ch *Changes) error {
	if c.First != s.Issued(c.Tag)+1 {
		return ErrStale
	}
	if c.First == 1 {
		s.series = append(s.series[max(0, len(s.series)+1-maxSeries):], Series{Tag: c.Tag})
	}
	s.series[s.seriesAt(c.Tag)].Last += uint64(len(c.Groups))
	for i, p := range c.Groups {
		g, id := s.groups[p.Name], NewID(RealName(p.Name), c.Tag, c.First+uint64(i))
		_, taken := s.names[id]
		if taken || (g.Phase != Placing && g.Phase != Founding) || g.Changed != p.Was {
			continue
		}
		s.giveUp(g.ID)
		g.ID, g.Phase, g.Founders, g.Replicas, g.Voters = id, Founding, p.Founders, nil, len(p.Founders)
		for _, f := range p.Founders {
			g.Replicas = append(g.Replicas, f.ID)
		}
		s.change(g, ch)
		ch.Placed = append(ch.Placed, id)
	}
	return nil
}

func (s *State) assign(all []Assignment, ch *Changes) {
	for _, a := range all {
		g, _ := s.GroupByID(a.ID)
		if g.Phase == Ready && a.Follows(g) {
			g.Replicas, g.Voters, g.Conf, g.Term = a.Replicas, a.Voters, a.Conf, a.Term
			g.Joining = slices.DeleteFunc(slices.Clone(g.Joining), g.Lists)
			s.change(g, ch)
		}
	}
}
