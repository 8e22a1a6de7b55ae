package node

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/notice"
	"github.com/jraft-go/jraft/raft"
)

// Errors of [Host.Start] and [Host.Remove].
var (
	// ErrTooManyGroups means that the Host has [HostOptions].MaxGroups groups already.
	ErrTooManyGroups = errors.New("too many groups")
	// ErrGroupInUse means that the group's member runs, or is being started, stopped or removed.
	ErrGroupInUse = errors.New("the group is in use")
)

// hosted is what a Host has of one group. Host.mu guards it.
type hosted struct {
	node     *Node  // that runs or has failed; nil: none
	stored   bool   // in the log, or on its way there
	synced   bool   // see datadir.Dir.Synced
	claimed  bool   // by a call of Start or Remove
	takenOut bool   // the last member had Status.Removed when it ended
	life     uint64 // of the last member's group; 0: unknown
}

// Start runs this process's member of o.Group, as the function [Start] does. What belongs to the
// process stays zero in o: ID, Cluster, Dir, Store, Snapshots, Transport, Logger and the timeouts.
// A group whose member was stopped or has failed may be started again, with a new state machine.
//
// A member without data founds its group only with [BootstrapIfEmpty]. Otherwise a process that has
// lost its volume would found all its groups again.
//
// Start does not wait for the disk, so it is fine to start thousands of groups in a plain loop. A
// new member does nothing until it is stored; after a crash before that, [Host.Stored] lacks it.
//
// Besides the errors of the function, there are [ErrGroupInUse], [ErrTooManyGroups],
// [raft.ErrRemoved] (see [Host.Remove]), and [raft.ErrStopped] or [raft.ErrFailed] if the Host has
// ended. A Host that is [HostStatus].Retired starts only the groups that it has stored. A group
// with damaged data can be removed, and then started again.
func (h *Host) Start(o Options) (*Node, error) {
	if err := h.opts.validateMember(o); err != nil {
		return nil, err
	}
	o = h.opts.complete(o)
	before, err := h.claim(o.Group)
	if err == nil {
		defer h.unclaim(o.Group)
		err = h.checkVacant(before)
	}
	if err == nil {
		err = h.checkTombstone(&o)
	}
	if err != nil {
		return nil, fmt.Errorf("raft: start group %s: %w", o.Group, err)
	}
	n := h.newNode(o)
	n.store = h.store
	if !before.stored {
		n.predecessors = h.board().Lives(o.Group)
	}
	dir := n.opts.dataDir(n.log)
	dir.Files, dir.Hosted, dir.Synced = h.files, true, before.synced
	if err := n.start(dir); err != nil {
		return nil, fmt.Errorf("%w (group %s)", err, o.Group)
	}
	return n, nil
}

// claim keeps other calls of Start and Remove away from a group, and returns what there is of it.
func (h *Host) claim(id raft.GroupID) (hosted, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	g := h.groups[id]
	switch {
	case h.refusal != nil:
		return hosted{}, h.refusal
	case g == nil:
		g = &hosted{}
		h.groups[id] = g
	case g.claimed:
		return hosted{}, fmt.Errorf("%w: another call is starting or removing it", ErrGroupInUse)
	}
	g.claimed = true
	h.claims.Add(1)
	return *g, nil
}

func (h *Host) unclaim(id raft.GroupID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	g := h.groups[id]
	if g.claimed = false; !g.stored {
		delete(h.groups, id)
	}
	h.claims.Done()
}

// checkVacant returns why a claimed group can't get a new member. The former one gets a moment to
// finish, so that Start may follow Node.Done at once.
func (h *Host) checkVacant(g hosted) error {
	h.mu.RLock()
	groups := len(h.groups)
	h.mu.RUnlock()
	switch {
	case !g.stored && h.board().State(h.opts.ID) == notice.Retired:
		return errRetired
	case !g.stored && groups > h.opts.MaxGroups:
		return fmt.Errorf("%w: HostOptions.MaxGroups is %d; remove a group, raise the limit, or use "+
			"another process", ErrTooManyGroups, h.opts.MaxGroups)
	case g.node == nil:
		return nil
	case g.node.ended() == nil:
		return fmt.Errorf("%w: its member runs already, see Host.Group", ErrGroupInUse)
	}
	select {
	case <-g.node.closed:
		return nil
	case <-time.After(finishPatience):
		return fmt.Errorf("%w: its former member still waits for the state machine or the disk",
			ErrGroupInUse)
	}
}

const finishPatience = 5 * time.Second

// adopt makes n the member of its group, unless the Host has ended. It calls run under the lock, so
// that whoever finds the member finds it running.
func (h *Host) adopt(n *Node, run func()) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.refusal != nil {
		return h.refusal
	}
	g := h.groups[n.opts.Group]
	g.node, g.stored, g.synced = n, true, false
	run()
	return nil
}

// release is the last thing that a member does. One that has failed stays listed, so that it is
// seen.
func (h *Host) release(n *Node) {
	h.mu.Lock()
	defer h.mu.Unlock()
	g := h.groups[n.opts.Group]
	g.takenOut, g.life = n.status.Load().Removed, n.groupLife()
	if n.fault == nil {
		g.node = nil
	}
	h.ended.include(&n.metrics)
	close(n.closed)
}

// Group returns the member of a group, if it runs or has failed. See [Node.Err].
func (h *Host) Group(g raft.GroupID) (*Node, bool) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	if found := h.groups[g]; found != nil && found.node != nil {
		return found.node, true
	}
	return nil, false
}

// Groups yields the members that run or have failed, sorted by group. The loop may call any method
// of the Host.
func (h *Host) Groups() iter.Seq[*Node] {
	return func(yield func(*Node) bool) {
		all := h.members()
		slices.SortFunc(all, func(a, b *Node) int { return cmp.Compare(a.opts.Group, b.opts.Group) })
		slices.Values(all)(yield)
	}
}

func (h *Host) members() []*Node {
	h.mu.RLock()
	defer h.mu.RUnlock()
	all := make([]*Node, 0, len(h.groups))
	for _, g := range h.groups {
		if g.node != nil {
			all = append(all, g.node)
		}
	}
	return all
}

// Stored yields the groups in HostOptions.Dir, sorted, whether they run or not. After [NewHost],
// call [Host.Start] for each of them.
func (h *Host) Stored() iter.Seq[raft.GroupID] {
	return func(yield func(raft.GroupID) bool) {
		h.mu.RLock()
		ids := make([]raft.GroupID, 0, len(h.groups))
		for id, g := range h.groups {
			if g.stored {
				ids = append(ids, id)
			}
		}
		h.mu.RUnlock()
		slices.Sort(ids)
		slices.Values(ids)(yield)
	}
}
