package mesh

import (
	"context"
	"slices"
	"sync"

	"github.com/jraft-go/jraft/raft"
)

// controlStreams counts the open control streams over which each member sends.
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
	if s.open[id] += n; s.open[id] == 0 {
		delete(s.open, id)
	}
}

func (s *controlStreams) has(id raft.PeerID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.open[id] > 0
}

// addSender notes that a member sends over the stream.
func (in *inbound) addSender(group raft.GroupID, id raft.PeerID) {
	if _, ok := in.senders[id]; ok || len(in.senders) >= maxSenders {
		return
	}
	in.senders[id] = group
	if in.lane == laneControl {
		in.t.controlStreams.add(id, 1)
	}
}

// onEnd finds out whether the senders of a stream that has ended are gone. They are not if the peer
// finished the stream in an orderly way, as it does when its certificate is about to expire, or if
// the sender has another control stream: it may have connected again long before this side notices.
//
// The end of a bulk stream counts, too. What is left in it can arrive after the control stream has
// ended, and would look like a sign of life.
func (in *inbound) onEnd(finished bool) {
	for id, group := range in.senders {
		if in.lane == laneControl {
			in.t.controlStreams.add(id, -1)
		}
		if finished || in.t.controlStreams.has(id) {
			continue
		}
		p := in.wayBack(group, id)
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

// wayBack returns the peer at which a sender is reached, or nil. The address that the sender names
// counts only if members here use it: ":7000" would lead to this very process.
func (in *inbound) wayBack(group raft.GroupID, id raft.PeerID) *peer {
	if p := in.t.kept.find(group, id); p != nil {
		return p
	}
	if in.peer != nil && in.peer.counters.sent.Load() > 0 {
		return in.peer
	}
	return nil
}

// suspects are the members at one address whose streams have ended. One check serves them all.
type suspects struct {
	mu  sync.Mutex
	ids []raft.PeerID
}

// add reports whether the suspect is the first one, so that a check has to begin.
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

// checkSuspects reports their streams as broken, unless the peer answers or has connected again.
func (p *peer) checkSuspects() {
	alive := p.probe() == nil
	for _, id := range p.suspects.take() {
		if !alive && !p.t.controlStreams.has(id) {
			p.t.registry.StreamBroken(id)
		}
	}
}

// probe pings the peer over a new connection. Only a pong proves that it lives: a proxy
// accepts connections for a dead process, and one that shuts down may still finish the handshake.
// For a dead process on a live machine it fails within a round trip.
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
