//go:build go1.27

package raft

import (
	"context"
	"errors"

	"github.com/jraft-go/jraft/node"
	jraft "github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// A ServerAddressProvider may correct an outdated address in the configuration. It may also name a route that only one
// follower can use, such as a local proxy. Only the leader knows which is the case, so its followers ask it.

func (r *Raft) hasProvider() bool {
	return r.network != nil && r.network.config.ServerAddressProvider != nil
}

// leaderAddress does not call the ServerAddressProvider, which may be slow, or may itself ask for the leader.
func (r *Raft) leaderAddress(s *node.Status) ServerAddress {
	if !r.hasProvider() {
		return serverAddress(s.Leader.Addr)
	}
	if s.Leader.ID == s.ID {
		if self := r.otherAddress(&s.Configuration); self != nil {
			return serverAddress(self[0].Addr)
		}
	}
	if moved := r.movedLeader.Load(); moved != nil && *moved == s.Leader.ID {
		if provided, ok := r.network.provided.Load(ServerID(s.Leader.ID)); ok {
			return provided.(ServerAddress)
		}
	}
	return serverAddress(s.Leader.Addr)
}

// trackMovedLeader keeps r.movedLeader up to date. It asks the leader once in each term, and again if the leader's entry
// in the configuration changes.
func (r *Raft) trackMovedLeader() {
	var askedLeader jraft.Peer
	var askedTerm jraft.Term
	for {
		select {
		case <-r.checkLeader:
		case <-r.life.Done():
			return
		}
		s := r.Node().Status()
		if s.Leader.Addr == "" || s.Leader.ID == s.ID || (s.Leader == askedLeader && s.Term == askedTerm) {
			continue
		}
		ctx, cancel := context.WithTimeout(r.life, max(r.heartbeatTimeout(), joinStallTimeout))
		answer, err := r.callJoinCheck(ctx, s.Leader)
		cancel()
		// A leader whose release lacks the check counts as not moved. After other errors, the next signal repeats the call.
		if err != nil && !errors.Is(err, transport.ErrNoMember) {
			continue
		}
		askedLeader, askedTerm = s.Leader, s.Term
		if answer.hasMoved {
			r.movedLeader.Store(&s.Leader.ID)
		} else {
			r.movedLeader.Store(nil)
		}
		signal(r.observers.wake)
	}
}
