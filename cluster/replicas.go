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

	mu        sync.Mutex
	all       bool // every group must be reconciled
	addresses bool // the processes' addresses must be checked for changes
	queue     []raft.GroupID
	due       map[raft.GroupID]bool // the groups that are queued, or will be queued once they are no longer busy
	busy      map[raft.GroupID]bool
	failed    map[raft.GroupID]bool // the groups to retry, whose failure is already logged
	// permits holds the groups that this process may bootstrap. The process gets a permit when it applies the entry
	// that names its current run ID as an initial voter, which happens only once. Starting the replica consumes the
	// permit. So the process never bootstraps a group twice, even after a log replay, a restore of the directory group,
	// or a lost disk.
	permits   map[raft.GroupID][]directory.Founder
	reporters map[raft.GroupID]reporter
}

// startReplicas starts the stored replicas, and then begins to reconcile them with the local copy.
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
			c.replicas.unstarted.Store(id, true) // reconcile retries, and logs the error
		}
	}
	c.dir.watch(c.noteChanges)
	c.spawn(c.dispatch)
	return nil
}

// startReplica is admin.Replicas.Start. It refuses if the group is deleted, or the process drained.
func (c *Cluster) startReplica(o node.Options) (*node.Node, error) {
	ctx, cancel := context.WithTimeout(c.life, attemptTimeouts*c.timeout)
	defer cancel()
	// A drained process may still start a stored replica, because package placement starts it before deleting it.
	_, stored := c.replicas.unstarted.Load(o.Group)
	var err error
	if !c.upgraded() {
		// In format version 1, a deletion counts the remaining replicas, so register the new replica first.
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

// runReplica starts a replica with the application's state machine. It uses only Group, Peers, Bootstrap and FirstIndex
// of o. It rejects a group that the local copy knows to be deleted.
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
			// This call is early enough, because stored replicas start before the directory group's member does.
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

// add is enqueue for a caller that has the lock.
func (r *replicas) add(ids ...raft.GroupID) {
	for _, id := range ids {
		if !r.due[id] && !r.busy[id] {
			r.queue = append(r.queue, id)
		}
		r.due[id] = true
	}
	nudge(r.wake)
}

// dispatch hands the groups in the queue to goroutines, one at a time for each group.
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
