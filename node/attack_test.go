package node_test

import (
	"errors"
	"fmt"
	"log/slog"
	mathrand "math/rand/v2"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/transport/grpctransport"
	"github.com/jraft-go/jraft/transport/pki"
)

// authority signs certificates of the cluster "test".
type authority struct {
	*pki.Authority
	t *testing.T
}

func newAuthority(t *testing.T) *authority {
	a, err := pki.CreateAuthority(filepath.Join(t.TempDir(), "authority.pem"))
	require.NoError(t, err)
	return &authority{a, t}
}

// listen opens a transport with a certificate that names the peer.
func (a *authority) listen(id raft.PeerID) (*grpctransport.Transport, error) {
	dir := a.t.TempDir()
	_, err := a.Issue(dir, pki.Names{Cluster: "test", IDs: []raft.PeerID{id}, Hosts: []string{"127.0.0.1"}}, 0)
	require.NoError(a.t, err)
	return grpctransport.Listen("127.0.0.1:0", grpctransport.WithCluster("test"), grpctransport.WithTLSFiles(
		filepath.Join(dir, "tls.crt"), filepath.Join(dir, "tls.key"), filepath.Join(dir, "ca.crt")))
}

// attacker is a process that has a certificate of the cluster, but is not a member of the group.
type attacker struct {
	*grpctransport.Transport
	c  *cluster
	id raft.PeerID
}

func (a *attacker) message(to *node.Node, term raft.Term, b raft.Body) raft.Message {
	return raft.Message{Cluster: "test", Group: "default", From: a.id, To: to.Status().ID, Term: term,
		Body: b}
}

// ask sends a request of a kind that a member answers, and returns what it says.
func (a *attacker) ask(to *node.Node, kind transport.RequestKind, request []byte) ([]byte, error) {
	s := to.Status()
	return a.Call(within(a.c.t, 10*time.Second), a.c.addr(s.ID), &transport.Request{
		Cluster: "test", Group: "default", From: a.id, To: s.ID, Kind: kind, Body: request,
	})
}

func (a *attacker) request(to *node.Node, r member.AdminRequest) error {
	r.ID = mathrand.Uint64()
	wire, err := member.EncodeAdminRequest(&r)
	require.NoError(a.c.t, err)
	answer, err := a.ask(to, transport.AdminRequest, wire)
	require.NoError(a.c.t, err)
	reply, err := member.DecodeAdminReply(answer)
	require.NoError(a.c.t, err)
	return reply.Err
}

func (c *cluster) addr(id raft.PeerID) string { return c.transports[id].Addr() }

// poison is a part of a backup with a flag that no member knows.
func poison() []byte {
	b := (&message.RestoreChunk{}).Encode()
	b[12] = 1 << 7
	return b
}

// lies are messages from a peer that wrongly claims to lead, to have won an election, or to have a
// longer log.
func (a *attacker) lies(to *node.Node, term raft.Term) (all []raft.Message) {
	s := to.Status()
	prev := raft.LogID{Term: s.Term, Index: s.Last}
	forged, _ := raft.MakeEntry(nil, term, s.Last+1, raft.EntryCommand, []byte("forged"))
	own := raft.Configuration{Index: 1, Voters: []raft.Peer{{ID: a.id, Addr: a.Addr()}}}
	for _, b := range []raft.Body{
		&message.Heartbeat{Round: 1, Commit: s.Last, Addr: a.Addr()},
		&message.AppendEntries{Prev: prev, Commit: s.Last + 1, Entries: []raft.Entry{forged}},
		&message.InstallSnapshot{Meta: raft.SnapshotMeta{
			Last: raft.LogID{Term: term, Index: s.Last + 100}, Configuration: own,
		}},
		&message.RequestVote{Transfer: true, Last: raft.LogID{Term: term, Index: 1 << 40},
			Addr: a.Addr()},
		&message.TimeoutNow{},
		&message.HeartbeatReply{Round: 1},
		&message.Propose{Sender: 9, Seq: 1, Commands: []message.Command{{Data: []byte("forged")}}},
		&message.Propose{Sender: 9, Seq: 2, Commands: []message.Command{
			{Data: poison(), Kind: raft.EntryRestore},
		}},
	} {
		all = append(all, a.message(to, term, b))
	}
	return all
}

// TestRequestsOfNonMembersAreRejected: a certificate of the cluster gives no power over a group, neither to a
// removed member nor to a peer that never was a member.
func TestRequestsOfNonMembersAreRejected(t *testing.T) {
	slow.Test(t)
	ca := newAuthority(t)
	c, all := socketsBy(t, 3, ca.listen)
	c.write(c.leader(), 0, 10)
	c.join(4)
	c.changed(c.leader(), node.Add(raft.Peer{ID: "n4", Addr: all["n4"].Addr()}))
	c.changed(c.leader(), node.Remove("n4"))
	c.stop("n4")
	app, err := ca.listen("app")
	require.NoError(t, err)
	defer app.Close()
	lead := c.leader()
	_, err = lead.Snapshot(within(t, 10*time.Second))
	require.NoError(t, err)
	before := lead.Status()
	for _, a := range []*attacker{{all["n4"], c, "n4"}, {app, c, "app"}} {
		_, err := a.ask(lead, transport.SnapshotRequest, []byte("a piece of the newest snapshot"))
		require.ErrorContains(t, err, raft.ErrNotAllowed.Error())
		err = a.request(lead, member.AdminRequest{Op: member.OpTransfer})
		require.ErrorIs(t, err, raft.ErrNotAllowed)
		remove := message.Edit{Kind: message.EditRemove,
			Peers: []raft.Peer{{ID: c.follower().Status().ID}}}
		err = a.request(lead, member.AdminRequest{Op: member.OpChangePeers,
			Edits: []message.Edit{remove}})
		require.ErrorIs(t, err, raft.ErrNotAllowed)
		for _, n := range c.nodes {
			for _, term := range []raft.Term{before.Term, before.Term + 1, 1 << 60} {
				seen := n.Status().RefusedRequests
				c.eventually(func() bool { // messages may be lost
					a.Send(c.addr(n.Status().ID), a.lies(n, term))
					return n.Status().RefusedRequests >= seen+4
				})
			}
		}
	}
	c.write(c.leader(), 10, 20)
	require.NotContains(t, c.converge(), "forged")
	after := c.leader().Status()
	require.Equal(t, before.Term, after.Term, "the leader was not disturbed")
	require.Equal(t, before.Leader.ID, after.Leader.ID)
	for _, n := range c.nodes {
		require.NoError(t, n.Err())
	}
}

// TestLearnerCannotPoisonTheLog: a part of a backup that no member can read must not get into the
// log. Every member would fail on it, and again after each start.
func TestLearnerCannotPoisonTheLog(t *testing.T) {
	slow.Test(t)
	ca := newAuthority(t)
	c, all := socketsBy(t, 1, ca.listen)
	c.join(2)
	c.changed(c.leader(), node.AddLearner(raft.Peer{ID: "n2", Addr: all["n2"].Addr()}))
	lead := c.leader()
	a := &attacker{all["n2"], c, "n2"}
	require.ErrorIs(t, a.request(lead, member.AdminRequest{Op: member.OpTransfer}), raft.ErrNotAllowed)
	seen := lead.Status().RefusedRequests
	seq := uint64(0)
	c.eventually(func() bool {
		seq++
		a.Send(c.addr("n1"), []raft.Message{a.message(lead, lead.Status().Term, &message.Propose{
			Sender: 9, Seq: seq, Commands: []message.Command{{Data: poison(), Kind: raft.EntryRestore}},
		})})
		return lead.Status().RefusedRequests > seen
	})
	c.write(lead, 0, 10)
	c.converge()
	require.NoError(t, lead.Err())
}

// TestAuthorize: Options.Authorize decides on requests, and knows who sent them.
func TestAuthorize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		asked := make(chan node.Request, 100)
		var logs logBuffer
		c := newCluster(t, 3, func(o *node.Options) {
			calm(o)
			o.Logger = slog.New(slog.NewTextHandler(&logs, nil))
			o.Authorize = func(r node.Request) error {
				asked <- r
				switch {
				case r.Action == node.ActionTransfer:
					return errors.New("not today")
				case r.Standing == node.Learning:
					panic("not that one")
				}
				return node.AuthorizeMembers(r)
			}
		})
		f := c.follower()
		_, err := f.TransferLeadership(within(t, 10*time.Second), "")
		refused(t, err, raft.ErrNotAllowed, raft.NotAppended)
		require.ErrorContains(t, err, "not today")
		require.Equal(t, node.Request{
			From: f.Status().ID, Standing: node.Voting, Action: node.ActionTransfer,
		}, <-asked)
		require.NotZero(t, logs.count(fmt.Sprintf(" member=%s standing=voter action=transfer-leadership",
			f.Status().ID)), "peer is the member that logs, so the other one has another name")
		c.join(4)
		c.changed(f, node.AddLearner(peer(4)))
		_, err = c.nodes["n4"].ChangePeers(within(t, 10*time.Second), node.Promote("n4"))
		refused(t, err, raft.ErrNotAllowed, raft.NotAppended)
		_, err = c.leader().TransferLeadership(within(t, 10*time.Second), "")
		require.NoError(t, err, "a member's own requests need no permission")
	})
}
