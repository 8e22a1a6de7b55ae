package sofajraft

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/jraft-go/jraft/contrib/sofajraft/internal/wire"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// ServeCLI lets n answer calls of CliService, the admin API of sofa-jraft. Java programs use it to find the leader,
// change the membership, transfer leadership and take snapshots. As in sofa-jraft, anyone who can reach the port can
// make these calls.
//
// The service is off by default, and its calls fail with an error that says so. ServeCLI(nil) turns it off again.
func (t *Transport) ServeCLI(n *node.Node) {
	if n == nil {
		t.mu.Lock()
		defer t.mu.Unlock()
		for _, g := range t.groups {
			g.setNode(nil)
		}
		return
	}
	if g := t.group(n.Status().Group); g != nil {
		g.setNode(n)
	}
}

func (g *group) setNode(n *node.Node) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.node = n
}

func (t *Transport) answerCLI(
	ctx context.Context, m *wire.Method, request wire.Message,
) wire.Message {
	name := wire.GroupOf(request)
	g := t.group(raft.GroupID(name))
	if g == nil {
		return m.Refuse(wire.NotFound, "there is no group "+name+" here")
	}
	g.mu.Lock()
	n := g.node
	g.mu.Unlock()
	if n == nil {
		return m.Refuse(wire.Forbidden, "the CLI service of this member is off: see Transport.ServeCLI")
	}
	c := command{n: n, s: n.Status()}
	response, err := c.run(ctx, request)
	if err != nil {
		return m.Refuse(codeOf(err), err.Error())
	}
	return response
}

// codeOf returns the code with which sofa-jraft reports an error like this one.
func codeOf(err error) wire.Code {
	for _, c := range []struct {
		is   error
		code wire.Code
	}{
		{raft.ErrNotLeader, wire.NoLeader}, {raft.ErrNoLeader, wire.Again},
		{raft.ErrChangeInProgress, wire.Busy}, {raft.ErrTransferring, wire.Busy},
		{raft.ErrBusy, wire.Busy}, {raft.ErrCatchUp, wire.CatchUp},
		{raft.ErrBadConfiguration, wire.Invalid},
		{raft.ErrNotElectable, wire.Invalid}, {wire.ErrPeer, wire.Invalid},
	} {
		if errors.Is(err, c.is) {
			return c.code
		}
	}
	return wire.Internal
}

// command executes one request of CliService, the admin API of sofa-jraft, on the local node.
type command struct {
	n *node.Node
	s node.Status
}

func (c *command) run(ctx context.Context, request wire.Message) (wire.Message, error) {
	switch request.(type) {
	case *wire.LeaderRequest:
		if c.s.Leader.ID == "" {
			return nil, raft.ErrNoLeader
		}
		leader, err := wire.FormatPeer(raft.Peer{ID: c.s.Leader.ID, Addr: c.s.Leader.Addr})
		return &wire.LeaderResponse{Leader: leader}, err
	case *wire.SnapshotRequest:
		_, err := c.n.Snapshot(ctx)
		return &wire.Error{Text: "OK"}, err
	}
	if c.s.Role != node.Leader {
		return nil, raft.ErrNotLeader // makes the client look up the leader again
	}
	switch r := request.(type) {
	case *wire.PeersRequest:
		return c.peers(r)
	case *wire.TransferRequest:
		to, err := peerOrNone(r.Peer)
		if err == nil {
			_, err = c.n.TransferLeadership(ctx, to.ID)
		}
		return &wire.Error{Text: "OK"}, err
	case *wire.AddPeerRequest:
		return c.changeOne(ctx, r.Peer, func(p raft.Peer) node.Change { return node.Add(p) })
	case *wire.RemovePeerRequest:
		return c.changeOne(ctx, r.Peer, removal)
	case *wire.ChangePeersRequest:
		return c.change(ctx, r.Peers, func(list []raft.Peer) node.Change {
			return node.Replace(list, nil)
		})
	}
	return c.changeLearners(ctx, request)
}

func removal(p raft.Peer) node.Change { return node.Remove(p.ID) }

func peerOrNone(s string) (raft.Peer, error) {
	if s == "" {
		return raft.Peer{}, nil
	}
	return wire.ParsePeer(s)
}

// peers lists the members. If r.OnlyAlive is set, it omits those that this leader has not heard from within a second.
func (c *command) peers(r *wire.PeersRequest) (wire.Message, error) {
	silent := func(p raft.Peer) bool {
		return slices.ContainsFunc(c.s.Peers, func(s node.PeerStatus) bool {
			return s.ID == p.ID && (s.LastHeard < 0 || s.LastHeard > time.Second)
		})
	}
	conf := c.s.Configuration.Clone()
	if r.OnlyAlive != nil && *r.OnlyAlive {
		conf.Voters = slices.DeleteFunc(conf.Voters, silent)
		conf.Learners = slices.DeleteFunc(conf.Learners, silent)
	}
	peers, err := wire.FormatPeers(conf.Voters)
	learners, err2 := wire.FormatPeers(conf.Learners)
	return &wire.PeersResponse{Peers: peers, Learners: learners}, errors.Join(err, err2)
}

func (c *command) changeOne(
	ctx context.Context, peer string, change func(raft.Peer) node.Change,
) (wire.Message, error) {
	return c.change(ctx, []string{peer}, func(list []raft.Peer) node.Change { return change(list[0]) })
}

// change changes the voters, and returns a response with the voters before and after the change.
func (c *command) change(
	ctx context.Context, peers []string, change func([]raft.Peer) node.Change,
) (wire.Message, error) {
	after, err := c.apply(ctx, peers, change)
	if err != nil {
		return nil, err
	}
	return changed(c.s.Configuration.Voters, after.Voters)
}

func (c *command) apply(
	ctx context.Context, peers []string, change func([]raft.Peer) node.Change,
) (raft.Configuration, error) {
	list, err := wire.ParsePeers(peers)
	if err != nil {
		return raft.Configuration{}, err
	}
	return c.n.ChangePeers(ctx, change(list))
}

func changed(before, after []raft.Peer) (wire.Message, error) {
	var r wire.ChangeResponse
	var err1, err2 error
	r.Old, err1 = wire.FormatPeers(before)
	r.New, err2 = wire.FormatPeers(after)
	return &r, errors.Join(err1, err2)
}

func (c *command) changeLearners(ctx context.Context, request wire.Message) (wire.Message, error) {
	var peers []string
	var change func([]raft.Peer) node.Change
	switch r := request.(type) {
	case *wire.AddLearnersRequest:
		peers, change = r.Peers, func(list []raft.Peer) node.Change { return node.AddLearner(list...) }
	case *wire.RemoveLearnersRequest:
		peers, change = r.Peers, func(list []raft.Peer) node.Change {
			var ids []raft.PeerID
			for _, p := range list {
				if !c.s.Configuration.IsVoter(p.ID) { // a request to remove learners must not remove a voter
					ids = append(ids, p.ID)
				}
			}
			return node.Remove(ids...)
		}
	case *wire.ResetLearnersRequest:
		peers, change = r.Peers, func(list []raft.Peer) node.Change {
			return node.Replace(c.s.Configuration.Voters, list)
		}
	}
	after, err := c.apply(ctx, peers, change)
	if err != nil {
		return nil, err
	}
	return changed(c.s.Configuration.Learners, after.Learners)
}
