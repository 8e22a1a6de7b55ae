package mesh

import (
	"context"
	"slices"
	"sync"

	"github.com/jraft-go/jraft/raft"
)

// controlStreams counts, for each remote member, the open incoming streams that carry its control messages, such as
// heartbeats and votes.
type controlStreams struct {
	mu   sync.Mutex
	open map[raft.PeerID]int
}

func (s *controlStreams) add(id raft.PeerID, n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open == nil {
		s.open = make(map[raft.PeerID]int)
	}
	s.open[id] += n
	if s.open[id] == 0 {
		delete(s.open, id)
	}
}

func (s *controlStreams) has(id raft.PeerID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.open[id] > 0
}

// addSender records that a remote member sends on this stream. If the stream breaks, that member is suspected of having
// crashed.
func (in *inbound) addSender(group raft.GroupID, id raft.PeerID) {
	if _, ok := in.senders[id]; ok || len(in.senders) >= maxSenders {
		return
	}
	in.senders[id] = group
	if in.lane == laneControl {
		in.t.controlStreams.add(id, 1)
	}
}

// onEnd checks whether an incoming stream has ended because its senders crashed. It pings their process or, lacking an
// address, reports them as disconnected. It skips streams that were closed cleanly, and senders that still have a
// heartbeat stream open.
//
// A stream that carries only log entries is checked too, because its last messages can arrive late and make a dead
// sender look alive again.
func (in *inbound) onEnd(finished bool) {
	for id, group := range in.senders {
		if in.lane == laneControl {
			in.t.controlStreams.add(id, -1)
		}
		if finished || in.t.controlStreams.has(id) {
			continue
		}
		p := in.peerToProbe(group, id)
		if p == nil {
			in.t.registry.StreamBroken(id)
			continue
		}
		if in.lane == laneControl {
			in.t.registry.StreamReset(id)
		}
		if p.suspects.add(id) {
			in.t.Spawn(p.checkSuspects)
		}
	}
}

// peerToProbe returns the peer to ping to check that a member is alive, or nil. An advertised address such as ":7000"
// would lead back to this process, so only addresses already in use are trusted.
func (in *inbound) peerToProbe(group raft.GroupID, id raft.PeerID) *peer {
	if p := in.t.kept.find(group, id); p != nil {
		return p
	}
	if in.peer != nil && in.peer.counters.sent.Load() > 0 {
		return in.peer
	}
	return nil
}

// suspects lists the members at one address that may have crashed, because their streams ended unexpectedly. They share
// a process, so one ping checks them all.
type suspects struct {
	mu  sync.Mutex
	ids []raft.PeerID
}

// add records a member that may have crashed. It returns true if the list was empty, in which case the caller must
// start checkSuspects to ping the member's process.
func (s *suspects) add(id raft.PeerID) (first bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	first = len(s.ids) == 0
	if len(s.ids) < maxSenders && !slices.Contains(s.ids, id) {
		s.ids = append(s.ids, id)
	}
	return first
}

func (s *suspects) take() (ids []raft.PeerID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	ids, s.ids = s.ids, nil
	return ids
}

// checkSuspects pings a process whose streams have broken. If it does not answer, its members are reported as
// disconnected, unless they have reconnected.
func (p *peer) checkSuspects() {
	alive := p.probe() == nil
	for _, id := range p.suspects.take() {
		if !alive && !p.t.controlStreams.has(id) {
			p.t.registry.StreamBroken(id)
		}
	}
}

// probe pings the peer over a new connection. Only a pong proves that the peer is alive: a proxy accepts connections
// for a dead process, and a process that is shutting down may still finish the handshake. For a dead process on a
// live machine, probe fails within a round trip.
func (p *peer) probe() error {
	ctx, cancel := context.WithTimeout(p.t.ctx, p.t.o.Times.Silence)
	defer cancel()
	s, err := p.control.dial(ctx)
	if err != nil {
		return err
	}
	defer s.stream.Close()
	if err := s.stream.Send(&Outgoing{Flags: flagPing}); err != nil {
		return err
	}
	return s.stream.Receive(new(Incoming))
}
