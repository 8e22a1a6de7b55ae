//go:build go1.26

package raft

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/jraft-go/jraft/node"
	jraft "github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// A member ignores a second leader of its current term (§5.2). It can't answer a leader of an earlier term either, unless it
// knows that leader's address. So a server that has bootstrapped a group of its own looks to a leader exactly like a server
// that is down. The join check tells the two apart: the leader asks the server for its term and its leader.

// joinCheckGroup is the name under which the transport delivers join checks. No Raft group has this name, so a server
// whose release lacks the check answers with transport.ErrNoMember.
const joinCheckGroup = "join-check"

var errOtherGroup = errors.New("it belongs to another group")

// joinAnswer is a server's answer to a join check. The zero value stands for no answer.
type joinAnswer struct {
	term   jraft.Term
	leader jraft.PeerID
}

func (a joinAnswer) encode() []byte {
	return append(binary.LittleEndian.AppendUint64(nil, uint64(a.term)), a.leader...)
}

func decodeJoinAnswer(b []byte) joinAnswer {
	if len(b) < 8 {
		return joinAnswer{}
	}
	return joinAnswer{jraft.Term(binary.LittleEndian.Uint64(b)), jraft.PeerID(b[8:])}
}

// hasRival reports whether the server follows a leader, possibly itself, that the leader with status s can't depose.
func (a joinAnswer) hasRival(s *node.Status) bool {
	return a.term >= s.Term && a.leader != "" && a.leader != s.ID
}

// refusal returns the error for an attempt to add the server.
func (a joinAnswer) refusal(id jraft.PeerID) error {
	return fmt.Errorf("raft: can't add server %s: %w, in term %d. Start it with empty stores, and call BootstrapCluster "+
		"only on the first server", id, errOtherGroup, a.term)
}

// checkJoin asks server p for its term and its leader.
func (r *Raft) checkJoin(ctx context.Context, p jraft.Peer) joinAnswer {
	reply, err := r.transport.Call(ctx, p.Addr, &transport.Request{
		Cluster: r.options.Cluster, Group: joinCheckGroup, From: jraft.PeerID(r.config.Load().LocalID), To: p.ID,
		Kind: transport.JoinRequest,
	})
	if err != nil {
		return joinAnswer{}
	}
	return decodeJoinAnswer(reply)
}

// answerJoinChecks serves join checks until the member shuts down.
func (r *Raft) answerJoinChecks() {
	self := transport.Member{Cluster: r.options.Cluster, Group: joinCheckGroup, ID: jraft.PeerID(r.config.Load().LocalID)}
	// Register fails if the program has closed the transport already. No request can arrive then.
	if r.transport.Register(self, joinChecker{r}) == nil {
		<-r.life.Done()
		r.transport.Unregister(joinCheckGroup)
	}
}

// joinChecker is the transport's handler for joinCheckGroup.
type joinChecker struct{ raft *Raft }

func (joinChecker) Receive([]jraft.Message) {}

func (c joinChecker) Serve(context.Context, *transport.Request) (reply []byte, release func(), err error) {
	s := c.raft.Node().Status()
	return joinAnswer{s.Term, s.Leader.ID}.encode(), nil, nil
}
