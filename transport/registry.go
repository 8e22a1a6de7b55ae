package transport

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/jraft-go/jraft/raft"
)

// Registry is the receiving half of a [Transport]. It knows the members of this process and hands
// each of them the messages and requests that are addressed to it. The zero value is ready to use.
// All methods may be called concurrently, but a handler must not call Unregister or Close.
type Registry struct {
	requests requestCounts
	mu       sync.RWMutex
	closed   bool
	pinned   bool
	cluster  string
	members  map[raft.GroupID]*registration
	watchers map[raft.GroupID]*registration // the members whose handlers implement one of the watcher interfaces
	// senders interns the IDs of remote members, so that decoding a message need not allocate them.
	senders map[raft.PeerID]raft.PeerID
}

type registration struct {
	member   Member
	handler  Handler
	requests requestCounts

	// mu is read-locked during calls of the handler, except for Serve. Unregistering takes the write lock to set
	// reg.ended. After that, no such call is in progress, and none will begin.
	mu    sync.RWMutex
	ended bool

	// serving counts the running calls of the handler's Serve method, so that Unregister can wait for them.
	serving sync.WaitGroup
	// ctx is canceled when the member is unregistered, which cancels the requests that it is serving.
	ctx    context.Context
	cancel context.CancelFunc
}

// Pin sets the cluster that all members must belong to. By default, the first registered member sets it. The error
// wraps [raft.ErrWrongCluster] if the registry is already pinned to another cluster.
func (r *Registry) Pin(cluster string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.pin(cluster)
}

func (r *Registry) pin(cluster string) error {
	if err := raft.ValidateCluster(cluster); err != nil {
		return err
	}
	if r.pinned && r.cluster != cluster {
		return fmt.Errorf("transport: %w: this transport serves cluster %q, not %q", raft.ErrWrongCluster,
			r.cluster, cluster)
	}
	r.pinned, r.cluster = true, cluster
	return nil
}

// Cluster returns the cluster that all registered members must belong to. It returns false until [Registry.Pin] or the
// first registration has set it.
func (r *Registry) Cluster() (string, bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.cluster, r.pinned
}

// Register implements [Transport].
func (r *Registry) Register(m Member, h Handler) error {
	if err := m.Group.Validate(); err != nil {
		return err
	}
	if err := m.ID.Validate(); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return fmt.Errorf("transport: register group %s: %w", m.Group, raft.ErrStopped)
	}
	if old, ok := r.members[m.Group]; ok {
		return fmt.Errorf("transport: group %s is registered already, by member %s", m.Group,
			old.member.ID)
	}
	if err := r.pin(m.Cluster); err != nil {
		return err
	}
	if r.members == nil {
		r.members = make(map[raft.GroupID]*registration)
		r.watchers = make(map[raft.GroupID]*registration)
	}
	reg := &registration{member: m, handler: h}
	reg.ctx, reg.cancel = context.WithCancel(context.Background())
	r.members[m.Group] = reg
	switch h.(type) {
	case BreakWatcher, ResetWatcher, ProgressWatcher:
		r.watchers[m.Group] = reg
	}
	return nil
}

// Unregister implements [Transport].
func (r *Registry) Unregister(group raft.GroupID) {
	r.mu.Lock()
	reg := r.members[group]
	delete(r.members, group)
	delete(r.watchers, group)
	r.mu.Unlock()
	if reg != nil {
		reg.end()
	}
}

// Close unregisters all members and refuses new ones.
func (r *Registry) Close() {
	r.mu.Lock()
	members := r.members
	r.members, r.watchers, r.closed = nil, nil, true
	r.mu.Unlock()
	for _, reg := range members {
		reg.end()
	}
}

// end stops all calls of the handler, and waits for those in progress.
func (reg *registration) end() {
	reg.mu.Lock()
	reg.ended = true
	reg.mu.Unlock()
	reg.cancel()
	reg.serving.Wait()
}

// Deliver passes messages to the handlers of the members that they are addressed to, in order. It returns how many
// messages it rejected because their cluster, group or receiver is not that of a registered member.
func (r *Registry) Deliver(msgs []raft.Message) (refused int) {
	for len(msgs) > 0 {
		to := receiverOf(&msgs[0])
		n := 1 // consecutive messages for one member go to its handler together
		for n < len(msgs) && receiverOf(&msgs[n]) == to {
			n++
		}
		if !r.deliver(to, msgs[:n:n]) {
			refused += n
		}
		msgs = msgs[n:]
	}
	return refused
}

func (r *Registry) deliver(to Member, msgs []raft.Message) bool {
	r.mu.RLock()
	reg := r.members[to.Group]
	r.mu.RUnlock()
	if reg == nil || reg.member != to {
		return false
	}
	reg.mu.RLock()
	defer reg.mu.RUnlock()
	if reg.ended {
		return false
	}
	reg.handler.Receive(msgs)
	return true
}

func receiverOf(m *raft.Message) Member { return Member{m.Cluster, m.Group, m.To} }

// StreamBroken calls every handler that is a [BreakWatcher].
func (r *Registry) StreamBroken(from raft.PeerID) { notify(r, BreakWatcher.StreamBroken, from) }

// StreamReset calls every handler that is a [ResetWatcher].
func (r *Registry) StreamReset(from raft.PeerID) { notify(r, ResetWatcher.StreamReset, from) }

// Delivering calls every handler that is a [ProgressWatcher].
func (r *Registry) Delivering(to raft.PeerID) { notify(r, ProgressWatcher.Delivering, to) }

// notify calls a method of every handler that implements the optional interface W.
func notify[W any](r *Registry, method func(W, raft.PeerID), peer raft.PeerID) {
	r.mu.RLock()
	all := slices.AppendSeq(make([]*registration, 0, len(r.watchers)), maps.Values(r.watchers))
	r.mu.RUnlock()
	for _, reg := range all {
		if w, ok := reg.handler.(W); ok {
			reg.mu.RLock()
			if !reg.ended {
				method(w, peer)
			}
			reg.mu.RUnlock()
		}
	}
}
