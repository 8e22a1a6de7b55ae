package history

import (
	"context"
	"slices"
	"time"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// Directed is a [System] with a directory: it places its groups, and mends them by itself. Commands
// and clients know a group by its name, while its members have an id that the system has chosen.
// Found is called once, for the directory. All methods are called concurrently.
type Directed interface {
	System
	// Directory returns the member of the directory on a machine, or nil.
	Directory(raft.PeerID) *node.Node
	// Names returns the names that the directory lists, sorted.
	Names(ctx context.Context, via raft.PeerID) ([]raft.GroupID, error)
	// Apply applies a command to the group with a name, through any machine.
	Apply(ctx context.Context, via raft.PeerID, name raft.GroupID, command []byte) error
	// Stored returns the ids of the groups of which a running machine has data.
	Stored(raft.PeerID) []raft.GroupID
}

// foundDirectory waits until the directory can bear a failure.
func (r *run) foundDirectory() {
	var err error
	r.unlocked(func() { err = r.system.Found("", ids(r.machines)) })
	if err != nil || !r.await(3*lateness, func() bool { return r.directoryBears(nil) }) {
		r.failf(everythingEnds, "the founding of the directory has not ended: %v", err)
	}
}

// directoryLeader returns the member that leads the directory in the latest term, or nil.
func (r *run) directoryLeader() (leader *node.Node) {
	for _, m := range r.machines {
		if n := r.directed.Directory(m.ID); n != nil && n.Status().Role == node.Leader &&
			(leader == nil || n.Status().Term > leader.Status().Term) {
			leader = n
		}
	}
	return leader
}

func (r *run) directoryBears(victims []*machine) bool {
	return r.directed == nil || bears(r.directoryLeader(), victims)
}

// createByName repeats a creation that is not done, or else begins one. Now and then it asks for a
// group that exists. Faults may happen at any moment.
func (r *run) createByName(d dice) bool {
	name := pick(d, r.unfinished)
	if g := pick(d, r.live()); name == "" && g != nil && (d.oneIn(4) || len(r.live()) >= maxGroups) {
		name = g.alias
	}
	if name == "" {
		name = r.freeName()
	}
	deleting := func(c *command) bool { return c.Verb == Delete && c.Group == name }
	if slices.ContainsFunc(r.commands, deleting) {
		return false
	}
	given := r.giveAnywhere(Create, name, d)
	if d.oneIn(3) {
		r.giveAnywhere(Create, name, d) // two callers at once
	}
	return given
}

// deleteByName repeats a deletion that is not done, or else begins one. That may be of a group
// whose creation has failed.
func (r *run) deleteByName(d dice) bool {
	name := pick(d, r.unfinished)
	if g := pick(d, r.live()); len(r.live()) > 1 && (name == "" || d.oneIn(2)) {
		name = g.alias
	}
	if g := pick(d, r.dying()); g != nil {
		name = g.alias
	}
	creating := func(c *command) bool { return c.Verb == Create && c.Group == name }
	return name != "" && !slices.ContainsFunc(r.commands, creating) && r.giveAnywhere(Delete, name, d)
}

func (r *run) giveAnywhere(v Verb, name raft.GroupID, d dice) bool {
	via := pick(d, filter(r.machines, (*machine).runs))
	return via != nil && r.give(Command{Verb: v, Group: name, From: via.ID}, d)
}

// named returns the group that has a name now, or nil.
func (r *run) named(name raft.GroupID) *group {
	at := slices.IndexFunc(r.groups, func(g *group) bool { return g.alias == name && !g.deleted })
	if at < 0 {
		return nil
	}
	return r.groups[at]
}

// beginByName notes what a creation or a deletion may bring about from now on.
func (r *run) beginByName(c *command) {
	c.group = r.named(c.Group)
	switch {
	case c.Verb == Create && c.group == nil && !slices.Contains(r.unfinished, c.Group):
		r.unfinished = append(r.unfinished, c.Group)
	case c.Verb == Delete && c.group == nil: // it stands for whatever the creation has left
		r.finishCreation(c.Group)
		c.group = &group{alias: c.Group}
		r.groups = append(r.groups, c.group)
	}
}

func (r *run) finishCreation(name raft.GroupID) {
	r.unfinished = filter(r.unfinished, func(other raft.GroupID) bool { return other != name })
}

// writeByName applies a new command through any machine, and notes the outcome.
func (r *run) writeByName(g *group, via raft.PeerID) error {
	return r.record(g, func(ctx context.Context, command []byte) error {
		return r.directed.Apply(ctx, via, g.alias, command)
	})
}

// noteDeletedReplicas stands in for [Program].Deleted, which such a system does not call.
func (r *run) noteDeletedReplicas() {
	for at := range r.states {
		if r.machine(at.id).up && !r.system.Holds(at.id, at.group) {
			r.catchUp()
			r.noteDeleted(at)
		}
	}
}

// quietTime is longer than a system pauses between two moves.
const quietTime = 45 * time.Second

// awaitMending repeats the creations and deletions that have failed, and waits until all groups are
// whole and no replica moves. It gives no other command unless the system says that it waits.
func (r *run) awaitMending() {
	mended := func() bool {
		for _, name := range slices.Clone(r.unfinished) {
			r.repeat(Create, name)
		}
		for _, g := range r.dying() {
			r.repeat(Delete, g.alias)
		}
		return len(r.unfinished)+len(r.dying()) == 0 && r.remains() == "" &&
			time.Since(later(r.moved, r.disturbed)) > quietTime
	}
	if r.await(mendingLimit, mended) {
		return
	}
	waits := func(m *machine) bool { return m.up && r.system.Obstacle(m.ID) != "" }
	if slices.ContainsFunc(r.machines, waits) {
		r.describe()
		r.Counts["ends that needed an operator"]++
		for _, m := range filter(r.machines, func(m *machine) bool { return m.gone }) {
			_ = r.execute(r.begin(Command{Verb: Retire, From: m.ID}), 0) // it is checked there
		}
	}
	if !r.await(mendingLimit, mended) {
		r.failf(everythingEnds, "without faults, creations of %v and %d deletions are not done, and the "+
			"last change of members was %v ago", r.unfinished, len(r.dying()), time.Since(r.moved))
	}
}

func (r *run) repeat(v Verb, name raft.GroupID) {
	via := filter(r.machines, (*machine).serves)[0]
	_ = r.execute(r.begin(Command{Verb: v, Group: name, From: via.ID}), 0) // it is checked there
}
