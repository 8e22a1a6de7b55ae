package admin

import (
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/jraft-go/jraft/internal/handle"
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/operate/relay"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// This file refuses the actions of the web page that the library would undo by itself. The same requests from raftctl or a
// program succeed, because they may be one step of several: a script may demote a member, and stop it right away.

// errWouldUndo is wrapped by the error of each such action.
var errWouldUndo = errors.New("would undo the change")

func isFromPage(r *http.Request) bool { return r.Header.Get(relay.PageHeader) != "" }

// checkChangeLasts returns an error if the autopilot would undo the changes. It leaves invalid changes to ChangePeers.
func (h *handler) checkChangeLasts(changes []node.Change) error {
	s := h.node.Status()
	if h.pilot == nil || !s.Configuration.IsVoter(s.ID) {
		return nil
	}
	var request member.AdminRequest
	for _, c := range changes {
		(*handle.Open(&c))(&request)
	}
	target, err := message.ApplyEdits(&s.Configuration, request.Edits)
	if err != nil {
		return nil
	}
	step := handle.Open(h.pilot).Reversal(target)
	if step == "" {
		return nil
	}
	err = fmt.Errorf("the autopilot %w (%s)", errWouldUndo, step)
	if s.Role != node.Leader {
		err = fmt.Errorf("%w. That assumes healthy members, which only the page of the leader %s can check", err, s.Leader.ID)
	}
	return declined{err}
}

// checkTransferLasts returns an error if the leadership would soon leave the voter to again.
func (h *handler) checkTransferLasts(to raft.PeerID) error {
	s := h.node.Status()
	target, _ := s.Configuration.Peer(to)
	leader, _ := s.Configuration.Peer(s.Leader.ID)
	if !s.Configuration.IsVoter(to) || to == leader.ID || target.Priority <= raft.NeverLeader {
		return nil // the transfer changes nothing, or fails with an error of its own
	}
	// A leader that is slow, or has another problem, may not get the leadership back.
	health := h.node.Health()
	isImpaired := slices.ContainsFunc(slices.Concat(health.Problems, health.Warnings),
		func(f node.Finding) bool { return f.Member == leader.ID })
	if leader.Priority > target.Priority && !isImpaired {
		return declined{fmt.Errorf("the group %w, because %s has priority %d, and %s has only %d",
			errWouldUndo, leader.ID, leader.Priority, to, target.Priority)}
	}
	if h.avoidedLeaders == nil {
		return nil
	}
	avoided := h.avoidedLeaders()
	isAlternative := func(p raft.Peer) bool { return p.Priority >= target.Priority && !slices.Contains(avoided, p.ID) }
	if slices.Contains(avoided, to) && slices.ContainsFunc(s.Configuration.Voters, isAlternative) {
		return declined{fmt.Errorf("the cluster %w, because it keeps leaders off %s until raftctl undrain", errWouldUndo, to)}
	}
	return nil
}

// avoidedLeaders returns the processes from which the cluster moves leaders away.
func (h *clusterHandler) avoidedLeaders() (ids []raft.PeerID) {
	intent := h.cluster.Intent()
	for _, p := range intent.Processes {
		if !intent.Paused && (p.Drained || p.NoLeaders) {
			ids = append(ids, p.ID)
		}
	}
	return ids
}
