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

// onEnd decides whether to suspect the senders of a stream that has ended. A sender is not suspected if the peer
// finished the stream in an orderly way, as it does when its certificate is about to expire. Nor is a sender suspected
// if it has another control stream, since it may have reconnected long before this side noticed the end.
//
// The end of a bulk stream counts too, because its remaining messages can arrive after the control stream has ended,
// and would make the sender look alive.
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

// peerToProbe returns the peer through which sender id can be probed, or nil. The address that the sender advertises is
// used only if local members also send to it, since an address such as ":7000" would lead back to this process.
func (in *inbound) peerToProbe(group raft.GroupID, id raft.PeerID) *peer {
	if p := in.t.kept.find(group, id); p != nil {
		return p
	}
	if in.peer != nil && in.peer.counters.sent.Load() > 0 {
		return in.peer
	}
	return nil
}

// suspects are the members at one address whose streams have ended. A single probe decides for all of them.
type suspects struct {
	mu  sync.Mutex
	ids []raft.PeerID
}

// add adds a suspect. It returns true if the list was empty, in which case the caller must start checkSuspects.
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

// checkSuspects probes the peer. If the probe fails, it reports a broken stream for each suspect that has not
// reconnected.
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
