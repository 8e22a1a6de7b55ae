package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// Each process bootstraps and deletes its own replicas, following its copy of the directory group's state. It
// reconciles a group only when that group's record has changed, and all groups only after a start or a snapshot. Moving
// and rebuilding replicas is left to package placement.

// maxReconciling is how many groups a process reconciles at once.
const maxReconciling = 32

// replicas is the queue of groups that a process has to reconcile. It holds each group at most once.
type replicas struct {
	wake      chan struct{}
	unstarted sync.Map // the ids of stored replicas that could not be started yet
	// kept has the IDs of the deleted groups whose replicas only an operator may erase. See Cluster.keep.
	kept sync.Map

	mu  sync.Mutex
	all bool // every group must be reconciled
	// addresses is true if a process's address may have changed, and the replicas have yet to be told.
	addresses bool
	queue     []raft.GroupID
	// due holds the groups that need reconciling. Each is in the queue, or is queued when its current reconciliation
	// ends.
	due    map[raft.GroupID]bool
	busy   map[raft.GroupID]bool
	failed map[raft.GroupID]bool // the groups to retry, whose failure is already logged
	// permits maps each group that this process may bootstrap to the group's initial voters. A permit is added when the
	// process applies the directory entry that makes it an initial voter, and is used up when the replica starts. The
	// entry names the process by an ID that changes with every restart. So the process never bootstraps a group twice,
	// even after a log replay, a restore of the directory group, or a lost disk.
	permits   map[raft.GroupID][]directory.Founder
	reporters map[raft.GroupID]reporter
}

// startReplicas starts the replicas that are stored on disk, and the goroutine that keeps them in line with the
// directory group's state.
func (c *Cluster) startReplicas() error {
	c.replicas = replicas{
		wake: make(chan struct{}, 1), all: true, addresses: true,
		due: map[raft.GroupID]bool{}, busy: map[raft.GroupID]bool{}, failed: map[raft.GroupID]bool{},
		permits:   map[raft.GroupID][]directory.Founder{},
		reporters: map[raft.GroupID]reporter{},
	}
	if err := c.loadKept(); err != nil {
		return err
	}
	for id := range c.host.Stored() {
		if _, err := c.runReplica(node.Options{Group: id}); err != nil {
			// Cluster.reconcile tries to start the replica again later, and logs the error if that fails too.
			c.replicas.unstarted.Store(id, true)
		}
	}
	c.dir.watch(c.noteChanges)
	c.spawn(c.dispatch)
	return nil
}

// startReplica starts a replica on request of package placement; it implements admin.Replicas.Start. It fails if the
// group is deleted, or if this process is drained.
func (c *Cluster) startReplica(o node.Options) (*node.Node, error) {
	ctx, cancel := context.WithTimeout(c.life, attemptTimeouts*c.timeout)
	defer cancel()
	// A drained process accepts no new replicas, but may start one that is already on its disk. Package placement has
	// to start such a replica in order to delete it.
	_, stored := c.replicas.unstarted.Load(o.Group)
	var err error
	if !c.upgraded() {
		// Register the new replica with the directory group before starting it. In format version 1, the deletion of a
		// group waits only for the registered replicas.
		err = c.propose(ctx,
			directory.Command{Enlist: &directory.Replica{ID: o.Group, On: c.hostOpts.ID}})
	} else if err = c.sync(ctx); err == nil && c.drained(c.hostOpts.ID) {
		err = directory.ErrDrained
	}
	if err != nil && (!stored || !errors.Is(err, directory.ErrDrained)) {
		return nil, fmt.Errorf("cluster: group %s: %w", o.Group, err)
	}
	n, err := c.runReplica(o)
	c.replicas.enqueue(o.Group) // the group may have been deleted while the replica was starting
	return n, err
}

// runReplica starts a replica with the application's state machine. It uses only the fields Group, Peers, Bootstrap and
// FirstIndex of o. It fails if this process knows that the group was deleted.
func (c *Cluster) runReplica(o node.Options) (*node.Node, error) {
	if st := c.recordOf(o.Group); st.deleted() {
		return nil, fmt.Errorf("%w: %s was deleted", ErrNoGroup, o.Group)
	}
	name := func() (name string) {
		c.dir.read(func(s *directory.State) { name = s.NameOf(o.Group) })
		return name
	}
	all := node.Options{
		Group: o.Group, Peers: slices.Clone(o.Peers), Bootstrap: o.Bootstrap,
		StateMachine: c.newMachine(), Version: c.version,
	}
	bridge.Find[bridge.Named](all.StateMachine).SetGroupName(name)
	if o.FirstIndex > 1 {
		bridge.Find[bridge.Staged](all.StateMachine).AwaitBackup()
	}
	if c.opts.Configure != nil {
		if c.opts.Configure(name(), &all); all.Version < c.version {
			// The application holds this group at an older version, so keep the directory group's version from rising
			// too. The hold comes in time, because stored replicas start before this process's member of the directory
			// group.
			c.dir.HoldVersion()
		}
	}
	all.Group, all.Peers, all.Learners, all.Bootstrap = o.Group, o.Peers, nil, o.Bootstrap
	all.FirstIndex = o.FirstIndex
	return c.host.Start(all)
}

func (c *Cluster) noteChanges(ch directory.Changes) {
	var mine []directory.Group
	c.dir.read(func(s *directory.State) {
		for _, id := range ch.Placed {
			g, _ := s.GroupByID(id)
			if slices.ContainsFunc(g.Founders, func(f directory.Founder) bool { return f.Run == c.run }) {
				mine = append(mine, g)
			}
		}
	})
	r := &c.replicas
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, g := range mine {
		r.permits[g.ID] = g.Founders
	}
	r.all, r.addresses = r.all || ch.All, r.addresses || ch.All || ch.Processes
	r.add(ch.Groups...)
}

func (r *replicas) enqueue(ids ...raft.GroupID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.add(ids...)
}

// add queues groups for reconciliation. The caller must hold r.mu.
func (r *replicas) add(ids ...raft.GroupID) {
	for _, id := range ids {
		if !r.due[id] && !r.busy[id] {
			r.queue = append(r.queue, id)
		}
		r.due[id] = true
	}
	nudge(r.wake)
}

// dispatch starts a goroutine to reconcile each queued group. A group is never reconciled by two goroutines at once.
func (c *Cluster) dispatch() {
	r := &c.replicas
	addresses := map[raft.PeerID]string{}
	for c.life.Err() == nil {
		r.mu.Lock()
		all, moved := r.all, r.addresses
		r.all, r.addresses = false, false
		for len(r.queue) > 0 && len(r.busy) < maxReconciling {
			id := r.queue[0]
			r.queue, r.busy[id] = r.queue[1:], true
			delete(r.due, id)
			c.spawn(func() { c.finishReconciling(id, c.reconcile(id)) })
		}
		r.mu.Unlock()
		if all {
			r.enqueue(c.ownGroups()...)
		}
		if moved {
			addresses = c.locateAll(addresses)
		}
		select {
		case <-r.wake:
		case <-c.life.Done():
		}
	}
}

// ownGroups returns the groups that this process stores, or should.
func (c *Cluster) ownGroups() []raft.GroupID {
	ids := slices.Collect(c.host.Stored())
	c.dir.read(func(s *directory.State) {
		for g := range s.Groups() {
			if g.Lists(c.hostOpts.ID) {
				ids = append(ids, g.ID)
			}
		}
	})
	return ids
}

func (c *Cluster) finishReconciling(id raft.GroupID, err error) {
	r := &c.replicas
	r.mu.Lock()
	again, known := r.due[id], r.failed[id]
	delete(r.busy, id)
	delete(r.due, id)
	if r.failed[id] = true; err == nil {
		delete(r.failed, id)
	}
	if r.add(); again {
		r.add(id)
	}
	r.mu.Unlock()
	if err == nil || c.life.Err() != nil {
		return
	}
	if !known && !errors.Is(err, node.ErrGroupInUse) {
		c.log.Warn("cluster: can't start or delete a replica yet, and keeps trying",
			"group", string(id), "error", err)
	}
	pause := c.timeout
	if known {
		pause *= foundingTimeouts
	}
	if !again && sleep(c.life, pause) {
		r.enqueue(id)
	}
}
