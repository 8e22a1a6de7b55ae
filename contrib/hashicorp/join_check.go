//go:build go1.27

package raft

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	jraft "github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// A member ignores a second leader of its current term (§5.2). It can't answer a leader of an earlier term either, unless it
// knows that leader's address. So a server that has bootstrapped a group of its own looks to a leader exactly like a server
// that is down. The join check tells the two apart: the leader asks the server for its term and its leader.
//
// A leader of a later term does depose such a server, but the server refuses entries that conflict with those it has
// committed. As a voter it could cost the group its quorum. So the leader also asks for the last committed entry.

// joinCheckGroup is the name under which the transport delivers join checks. No Raft group has this name, so a server
// whose release lacks the check answers with transport.ErrNoMember.
const joinCheckGroup = "join-check"

var errOtherGroup = errors.New("it belongs to another group")

// joinAnswer is a server's answer to a join check. The zero value stands for no answer.
type joinAnswer struct {
	term jraft.Term
	// committed is the server's last committed entry. It is zero if that entry is not in the server's log.
	committed jraft.LogID
	// hasMoved is true if the server does not run at its address in its own configuration.
	hasMoved bool
	leader   jraft.PeerID
}

func (a joinAnswer) encode() []byte {
	var b []byte
	for _, n := range []uint64{uint64(a.term), uint64(a.committed.Term), uint64(a.committed.Index)} {
		b = binary.LittleEndian.AppendUint64(b, n)
	}
	var moved byte
	if a.hasMoved {
		moved = 1
	}
	return append(append(b, moved), a.leader...)
}

func decodeJoinAnswer(b []byte) joinAnswer {
	if len(b) < 25 {
		return joinAnswer{}
	}
	read := binary.LittleEndian.Uint64
	committed := jraft.LogID{Term: jraft.Term(read(b[8:])), Index: jraft.Index(read(b[16:]))}
	return joinAnswer{jraft.Term(read(b)), committed, b[24] != 0, jraft.PeerID(b[25:])}
}

// isForeign reports whether the server that gave the answer would never follow this leader.
func (r *Raft) isForeign(a joinAnswer) bool {
	s := r.Node().Status()
	switch {
	case a.term >= s.Term && a.leader != "" && a.leader != s.ID:
		return true
	// The server has committed nothing, or a snapshot will replace its entries.
	case a.committed.Index < max(s.First, 1):
		return false
	// This leader's further entries will have its own term.
	case a.committed.Index > s.Last:
		return a.committed.Term < s.Term
	}
	own := r.storedID(a.committed.Index)
	return own.Index != 0 && own != a.committed
}

// storedID returns the ID of an entry in the LogStore, or the zero value if the entry can't be read.
func (r *Raft) storedID(i jraft.Index) jraft.LogID {
	e, err := r.logs.entry(i)
	if err != nil {
		return jraft.LogID{}
	}
	return e.ID()
}

// screen returns an error if server p answers within probeTimeout, and belongs to another group.
func (c *changer) screen(p jraft.Peer) error {
	ctx, cancel := context.WithTimeout(c.ctx, probeTimeout)
	defer cancel()
	if answer := c.raft.checkJoin(ctx, p); c.raft.isForeign(answer) {
		return answer.refusal(p.ID)
	}
	return nil
}

// refusal returns the error for an attempt to add the server.
func (a joinAnswer) refusal(id jraft.PeerID) error {
	return fmt.Errorf("raft: can't add server %s: %w, in term %d. Start it with empty stores, and call BootstrapCluster "+
		"only on the first server", id, errOtherGroup, a.term)
}

// checkJoin asks server p for its term, its last committed entry and its leader.
func (r *Raft) checkJoin(ctx context.Context, p jraft.Peer) joinAnswer {
	answer, _ := r.callJoinCheck(ctx, p) // a failed call returns the zero value, which stands for no answer
	return answer
}

func (r *Raft) callJoinCheck(ctx context.Context, p jraft.Peer) (joinAnswer, error) {
	reply, err := r.transport.Call(ctx, p.Addr, &transport.Request{
		Cluster: r.options.Cluster, Group: joinCheckGroup, From: jraft.PeerID(r.config.Load().LocalID), To: p.ID,
		Kind: transport.JoinRequest,
	})
	if err != nil {
		return joinAnswer{}, err
	}
	return decodeJoinAnswer(reply), nil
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
	s := c.raft.storedStatus()
	answer := joinAnswer{term: s.Term, leader: s.Leader.ID}
	if self, ok := s.Configuration.Peer(s.ID); ok {
		answer.hasMoved = self.Addr != c.raft.transport.Addr()
	}
	if s.Commit > 0 {
		answer.committed = c.raft.storedID(s.Commit)
	}
	return answer.encode(), nil, nil
}
