//go:build go1.27

package raft

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jraft-go/jraft/node"
	jraft "github.com/jraft-go/jraft/raft"
)

// GetConfiguration returns the newest configuration, committed or not, sorted by id.
//
// If [Raft.AddVoter] has just stopped waiting for a server's FSM.Restore, it first waits up to a second for the promotion
// of that server, unless the FSM makes the call. The method Index of the future of AddVoter also waits for that promotion.
func (r *Raft) GetConfiguration() ConfigurationFuture {
	r.awaitPromotion()
	return configurationFuture{r.Node().Status().Configuration}
}

// AddVoter adds a voter, promotes a nonvoter, or changes the address of a voter. A server becomes a voter only after it
// has caught up, and the call waits for that. If the server makes no progress for a second or 0.3 times HeartbeatTimeout,
// whichever is longer, it is added as [Staging] instead, and promoted later. The wait for the server's FSM.Restore also
// ends after five times HeartbeatTimeout. A repeated call does not wait again, unless the server has become reachable or
// made progress since, or has another address.
//
// AddVoter fails if the server belongs to another group in the same or a later term, because it would never follow
// this leader. That happens if both have called BootstrapCluster with only themselves. In an earlier term, such a server
// is refused if it has committed entries that conflict with this leader's log, and answers within 100 ms.
//
// Like all membership changes, AddVoter must be called on the leader. It fails if prevIndex is not 0 and the servers
// have changed since that index. It blocks for up to timeout while another change is in progress.
//
// The future of a change completes once the leader's FSM has the change, and all entries before it. There are two
// exceptions, because the FSM may be waiting for the caller. A change that is made from within the FSM completes when it
// is committed. Any other stops waiting for an FSM that makes no progress for three times HeartbeatTimeout.
func (r *Raft) AddVoter(
	id ServerID, address ServerAddress, prevIndex uint64, timeout time.Duration,
) IndexFuture {
	p := jraft.Peer{ID: jraft.PeerID(id), Addr: peerAddr(address)}
	var isStaged bool
	added := r.change(prevIndex, timeout, func(c *changer) error {
		if c.members.IsVoter(p.ID) {
			return c.make(node.SetAddr(p.ID, p.Addr))
		}
		err := c.addVoter(p)
		isStaged = err == nil && isStaging(&c.members, p.ID)
		return err
	})
	promoted := newFuture()
	go func() {
		promoted.index = added.Index()
		if isStaged {
			r.awaitPromotion()
			if now := r.Node().Status().Configuration; now.IsVoter(p.ID) {
				promoted.index = uint64(now.Index)
			}
		}
		promoted.finish(nil)
	}()
	return joinFuture{added, promoted}
}

// AddNonvoter adds a server without a vote. If the server already exists, only its address changes.
// Like [Raft.AddVoter], it refuses a new server that belongs to another group, if that server answers within 100 ms.
func (r *Raft) AddNonvoter(
	id ServerID, address ServerAddress, prevIndex uint64, timeout time.Duration,
) IndexFuture {
	p := jraft.Peer{ID: jraft.PeerID(id), Addr: peerAddr(address)}
	return r.change(prevIndex, timeout, func(c *changer) error {
		if _, known := c.members.Peer(p.ID); known {
			return c.make(node.SetAddr(p.ID, p.Addr))
		}
		if err := c.screen(p); err != nil {
			return err
		}
		return c.make(node.AddLearner(p))
	})
}

// RemoveServer removes a server, if it exists. That needs a majority of the current voters, and a majority of the
// remaining voters. A leader that removes itself shuts down if Config.ShutdownOnRemove is set.
func (r *Raft) RemoveServer(id ServerID, prevIndex uint64, timeout time.Duration) IndexFuture {
	r.awaitPromotion()
	return r.change(prevIndex, timeout, func(c *changer) error {
		return c.make(node.Remove(jraft.PeerID(id)))
	})
}

// DemoteVoter takes the vote from a server, if it has one, under the rules of [Raft.RemoveServer].
func (r *Raft) DemoteVoter(id ServerID, prevIndex uint64, timeout time.Duration) IndexFuture {
	r.awaitPromotion()
	return r.change(prevIndex, timeout, func(c *changer) error {
		switch id := jraft.PeerID(id); {
		case c.members.IsVoter(id):
			return c.make(node.Demote(id))
		case isStaging(&c.members, id):
			return c.make(node.SetPriority(id, 0))
		}
		// The server is not a voter, so there is nothing to demote. The call must still fail if prevIndex is outdated,
		// so submit a change that has no effect: promote a server that is already a voter.
		return c.make(node.Promote(c.members.Voters[0].ID))
	})
}

// AddPeer always fails with [ErrUnsupportedProtocol], like hashicorp/raft with its protocol version 3.
//
// Deprecated: Use [Raft.AddVoter].
func (r *Raft) AddPeer(ServerAddress) Future { return finished(ErrUnsupportedProtocol) }

// RemovePeer always fails with [ErrUnsupportedProtocol], like hashicorp/raft with its protocol version 3.
//
// Deprecated: Use [Raft.RemoveServer].
func (r *Raft) RemovePeer(ServerAddress) Future { return finished(ErrUnsupportedProtocol) }

// edit performs the membership changes for one call such as AddVoter.
type edit func(*changer) error

// changer performs membership changes one after the other, while this member leads.
type changer struct {
	raft    *Raft
	ctx     context.Context
	members jraft.Configuration // the configuration after the last change
	ifIndex jraft.Index
}

func (c *changer) make(parts ...node.Change) error { return c.makeUntil(c.ctx, parts...) }

func (c *changer) makeUntil(ctx context.Context, parts ...node.Change) error {
	for parts = append(parts, node.IfIndex(c.ifIndex)); ; pause(ctx) {
		members, err := c.raft.Node().ChangePeers(ctx, parts...)
		if err == nil {
			c.members, c.ifIndex = members, members.Index
		}
		// Retry only while a change by an earlier leader is in progress.
		if !errors.Is(err, jraft.ErrChangeInProgress) || ctx.Err() != nil {
			return err
		}
	}
}

func (r *Raft) change(prevIndex uint64, timeout time.Duration, e edit) *future {
	ctx, cancel := enqueueContext(timeout)
	defer cancel()
	select {
	case r.changing <- struct{}{}:
	case <-ctx.Done():
		return finished(ErrEnqueueTimeout)
	}
	f, isFromFSM := newFuture(), isCalledByFSM()
	go func() {
		c, err := r.changeNow(jraft.Index(prevIndex), e)
		<-r.changing
		if err != nil {
			f.finish(err)
			return
		}
		if !isFromFSM {
			// A call that changes nothing appends no entry, and its configuration may be old.
			r.awaitFSM(max(c.Index, r.Node().Status().Commit))
		}
		if conf := r.config.Load(); conf.ShutdownOnRemove && !c.IsVoter(jraft.PeerID(conf.LocalID)) {
			r.Shutdown()
		}
		f.index = uint64(c.Index)
		f.finish(nil)
	}()
	return f
}

// changeNow performs an edit, and returns the committed configuration. The caller holds the token in r.changing.
func (r *Raft) changeNow(prevIndex jraft.Index, e edit) (jraft.Configuration, error) {
	s, err := r.leading()
	if err != nil {
		return jraft.Configuration{}, err
	}
	if s.TransferTarget != "" {
		return jraft.Configuration{}, ErrLeadershipTransferInProgress
	}
	n, conf := r.Node(), r.config.Load()
	// A leader that removes or demotes itself steps down. Allow a grace period after that, to still get the result.
	ctx, cancel := r.leadershipContext(s, conf.HeartbeatTimeout)
	defer cancel()
	changes := &changer{r, ctx, s.Configuration, prevIndex}
	// A new leader may still be finishing its predecessor's change. The edit takes effect after that change, so it must
	// not count the outgoing voters as voters.
	changes.members.Outgoing = nil
	if err := e(changes); err != nil {
		return jraft.Configuration{}, r.theirError(err)
	}
	c := changes.members
	// Node.Status lags slightly. Wait until it shows the new configuration, so that the caller can read its own change.
	for ; ctx.Err() == nil; pause(ctx) {
		now := n.Status()
		if now.Configuration.Index >= c.Index && (c.IsVoter(s.ID) || now.Role != node.Leader) {
			break
		}
	}
	return c, nil
}

// LeadershipTransfer hands leadership to the voter that is most up to date.
func (r *Raft) LeadershipTransfer() Future { return r.transfer("") }

// LeadershipTransferToServer hands leadership to a voter, which is found by its id.
func (r *Raft) LeadershipTransferToServer(id ServerID, _ ServerAddress) Future {
	if id == "" || id == r.config.Load().LocalID {
		return finished(fmt.Errorf("raft: can't transfer leadership to %q: need another voter", id))
	}
	return r.transfer(jraft.PeerID(id))
}

func (r *Raft) transfer(to jraft.PeerID) Future {
	r.awaitPromotion()
	s, err := r.leading()
	if err != nil {
		return finished(err)
	}
	return async(func() error {
		ctx, cancel := r.leadershipContext(s, r.config.Load().ElectionTimeout)
		defer cancel()
		_, err := r.Node().TransferLeadership(ctx, to)
		for err == nil && r.CurrentTerm() == uint64(s.Term) && ctx.Err() == nil {
			pause(ctx)
		}
		return r.theirError(err)
	})
}
