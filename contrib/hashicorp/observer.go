//go:build go1.27

package raft

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/node"
	jraft "github.com/jraft-go/jraft/raft"
)

// Observation is something that has happened to a member.
type Observation struct {
	Raft *Raft
	// Data is a [RaftState], [LeaderObservation], [PeerObservation], [FailedHeartbeatObservation] or
	// [ResumedHeartbeatObservation]. Requests for votes are not reported.
	Data any
}

// FilterFn reports whether an observer wants an observation.
type FilterFn func(o *Observation) bool

// Observer sends observations to a channel, see [Raft.RegisterObserver].
type Observer struct {
	to                chan Observation
	waits             bool
	wants             FilterFn
	observed, dropped atomic.Uint64
}

// NewObserver returns an observer for the observations that filter accepts, or for all of them if filter is nil.
// While the channel is full, observations are dropped unless blocking is set. A blocked observer delays the other
// observers, [Raft.LeaderCh] and Config.NotifyCh, but not the member.
func NewObserver(channel chan Observation, blocking bool, filter FilterFn) *Observer {
	return &Observer{to: channel, waits: blocking, wants: filter}
}

// GetNumObserved returns how many observations were sent.
func (o *Observer) GetNumObserved() uint64 { return o.observed.Load() }

// GetNumDropped returns how many observations were dropped because the channel was full.
func (o *Observer) GetNumDropped() uint64 { return o.dropped.Load() }

func (o *Observer) send(r *Raft, data any) {
	observation := Observation{r, data}
	if (o.wants != nil && !o.wants(&observation)) || o.to == nil {
		return
	}
	if offer(o.to, observation, o.waits, r.life.Done()) {
		o.observed.Add(1)
	} else {
		o.dropped.Add(1)
	}
}

// offer sends value to a channel, and reports whether it did. If the channel is full and wait is true, it blocks
// until it can send or stop is closed.
func offer[T any](to chan<- T, value T, wait bool, stop <-chan struct{}) bool {
	select {
	case to <- value:
		return true
	default:
		if !wait {
			return false
		}
	}
	select {
	case to <- value:
		return true
	case <-stop:
		return false
	}
}

type observers struct {
	started atomic.Pointer[time.Time]
	wake    chan struct{}

	mu     sync.Mutex // held while sending, so that a channel can be closed once its observer is deregistered
	told   map[*Observer]view
	newest view
}

// RegisterObserver adds an observer. If it is called within Config.HeartbeatTimeout of the member's start, the observer
// also receives the observations that it has missed. Otherwise it could miss the first election, which may end before
// NewRaft returns.
func (r *Raft) RegisterObserver(o *Observer) {
	all := &r.observers
	all.mu.Lock()
	defer all.mu.Unlock()
	if _, known := all.told[o]; known {
		return
	}
	if all.told == nil {
		all.told = map[*Observer]view{}
	}
	all.told[o] = all.newest
	if time.Since(*all.started.Load()) < r.config.Load().HeartbeatTimeout {
		all.told[o] = view{}
		signal(all.wake)
	}
}

// DeregisterObserver removes an observer. Nothing is sent to it afterwards.
func (r *Raft) DeregisterObserver(o *Observer) {
	r.observers.mu.Lock()
	defer r.observers.mu.Unlock()
	delete(r.observers.told, o)
}

// LeaderCh receives true when this member becomes the leader, and false when it stops leading. It buffers only the
// newest value, so a slow reader may get the same value twice.
func (r *Raft) LeaderCh() <-chan bool { return r.leaderCh }

// view is the part of a member's status whose changes are reported to observers.
type view struct {
	state  RaftState
	leader LeaderObservation
	leads  jraft.Term                   // the term in which this member leads, or 0
	peers  []Server                     // the other servers, if this member leads
	silent []FailedHeartbeatObservation // the peers that don't answer heartbeats
}

func (r *Raft) viewOf(s node.Status) view {
	v := view{state: r.stateOf(&s), leader: r.leaderOf(&s)}
	if v.state != Leader {
		return v
	}
	v.leads = s.Term
	v.peers = slices.DeleteFunc(theirConfiguration(s.Configuration).Servers,
		func(p Server) bool { return p.ID == ServerID(s.ID) })
	for _, p := range s.Peers {
		if id := ServerID(p.ID); v.has(id) && p.LastHeard > r.config.Load().HeartbeatTimeout/2 {
			v.silent = append(v.silent,
				FailedHeartbeatObservation{PeerID: id, LastContact: time.Now().Add(-p.LastHeard)})
		}
	}
	return v
}

func (v *view) has(id ServerID) bool {
	return slices.ContainsFunc(v.peers, func(p Server) bool { return p.ID == id })
}

// since compares the member's current status v with an older one, and returns the observations to send for the
// differences. A peer that does not answer heartbeats is reported on every call, not just the first time.
func (v *view) since(old view) (news []any) {
	if v.state != old.state {
		news = append(news, v.state)
	}
	if v.leader != old.leader {
		news = append(news, v.leader)
	}
	for _, p := range v.peers {
		if !old.has(p.ID) {
			news = append(news, PeerObservation{Peer: p})
		}
	}
	for _, p := range old.peers {
		if !v.has(p.ID) && v.state == Leader {
			news = append(news, PeerObservation{Peer: p, Removed: true})
		}
	}
	for _, was := range old.silent {
		same := func(f FailedHeartbeatObservation) bool { return f.PeerID == was.PeerID }
		if v.has(was.PeerID) && !slices.ContainsFunc(v.silent, same) {
			news = append(news, ResumedHeartbeatObservation{PeerID: was.PeerID})
		}
	}
	for _, f := range v.silent {
		news = append(news, f)
	}
	return news
}

// runObservers reports changes to the observers, after each event of the node and periodically.
func (r *Raft) runObservers() {
	r.workers.Go(func() {
		var roles roleMetrics
		metrics.count("state", "follower")
		for ; r.life.Err() == nil; pause(r.life) { // subscribe again, because BootstrapCluster may replace the node
			for e := range r.Node().Events(r.life) {
				r.noteLeadership(&e.Status)
				roles.note(r.stateOf(&e.Status), &e.Status)
				signal(r.observers.wake)
			}
		}
	})
	for old := (view{}); old.state != Shutdown; {
		select {
		case <-r.observers.wake:
		case <-time.After(r.config.Load().HeartbeatTimeout / 4):
		case <-r.life.Done():
		}
		signal(r.checkLeader)
		v := r.viewOf(r.Node().Status())
		r.observe(v)
		if v.leads != old.leads && old.leads != 0 {
			r.notify(false)
		}
		if v.leads != old.leads && v.leads != 0 {
			r.notify(true)
		}
		old = v
	}
}

func (r *Raft) noteLeadership(s *node.Status) {
	if s.Role == node.Leader {
		r.machine.leads.Store(uint64(s.Term))
		r.machine.led.Store(uint64(s.Term))
	} else if r.machine.leads.Load() != 0 {
		r.ledUntil.Store(new(time.Now()))
		r.machine.leads.Store(0)
	}
}

func (r *Raft) observe(v view) {
	all := &r.observers
	all.mu.Lock()
	defer all.mu.Unlock()
	all.newest = v
	for o, old := range all.told {
		for _, data := range v.since(old) {
			o.send(r, data)
		}
		all.told[o] = v
	}
}

func (r *Raft) notify(leads bool) {
	select {
	case <-r.leaderCh:
	default:
	}
	r.leaderCh <- leads
	if c := r.config.Load().NotifyCh; c != nil {
		offer(c, leads, true, r.life.Done())
	}
}
