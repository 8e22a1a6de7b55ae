package cluster

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jraft-go/jraft/cluster/internal/rpc"
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// Deleting a group loses the events that it has not delivered yet, and a deletion is final once the directory group has
// recorded it. Only the group's leader can check that all events are delivered, and keep new ones out of the log. So
// Delete first asks that leader to end the group, and records the deletion afterwards.

// endRequest is the prefix of a request to end a group. The time to wait and the group's ID follow the prefix. The
// request is routed like a command, and a process of release 7 rejects it with raft.ErrFormat.
//
// The reply is empty if all events are delivered. Otherwise it says how many events are undelivered, and begins with
// heldPrefix if retrying is pointless.
const (
	endRequest = "\xc1end when delivered"
	heldPrefix = "held: "
)

// maxEndTimeouts bounds, in election timeouts, how long a group refuses commands for one endRequest.
const maxEndTimeouts = 8

// howToDiscard tells users how to delete a group together with its undelivered events.
const howToDiscard = "Cluster.Discard or raftctl delete-group --discard-events"

// mustAwaitDeliveries reports whether a deletion must wait until the group's leader confirms that all events are
// delivered.
//
// It must if the program of any process has a feed. A cluster without feeds must be able to delete a group that is
// broken, or whose leader runs release 7. But the group may have events of a feed that was removed. So this process then
// asks the leader once, and waits only if the leader reports undelivered events.
func (c *Cluster) mustAwaitDeliveries(ctx context.Context, g directory.Group) bool {
	if c.hasFeeds() || c.anyProcess(func(p directory.Process) bool { return p.Labels[feedsLabel] != "" }) {
		return true
	}
	if g.Phase != directory.Ready && g.Phase != directory.Found {
		return false
	}
	limit := attemptTimeouts * c.timeout
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/4) // leave most of the time for the deletion
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	waiting, _ := c.askToEnd(ctx, g, 0)
	return waiting != ""
}

// endWhenDelivered returns nil once a group has ended with all its events delivered, or when another deletion or a
// restore has come first.
func (c *Cluster) endWhenDelivered(ctx context.Context, g directory.Group) (raft.Outcome, error) {
	overtaken := func() bool {
		now := c.dir.group(g.Name)
		return now.ID != g.ID || now.Phase != directory.Ready && now.Phase != directory.Found
	}
	ctx, cancel := context.WithTimeout(ctx, bridge.DeletionPatience)
	defer cancel()
	deadline, _ := ctx.Deadline()
	outcome := raft.NotAppended
	for wait := c.timeout; !overtaken(); wait = min(2*wait, maxEndTimeouts*c.timeout) {
		// The leader may wait twice for the given time (see serveEnd), and must still answer before the deadline.
		waiting, err := c.askToEnd(ctx, g, min(wait, time.Until(deadline)/4))
		switch {
		case err == nil && waiting == "", overtaken():
			return raft.Committed, nil
		case err != nil && raft.OutcomeOf(err) != raft.NotAppended:
			outcome = raft.Unknown
		}
		tooOld := errors.Is(err, raft.ErrFormat)
		waiting, held := strings.CutPrefix(waiting, heldPrefix)
		if tooOld || held || time.Until(deadline) < c.timeout || !sleep(ctx, c.timeout/retriesPerTimeout) {
			return outcome, whyUndelivered(waiting, err, tooOld, context.Cause(ctx))
		}
	}
	return raft.Committed, nil
}

func whyUndelivered(waiting string, failure error, tooOld bool, ended error) error {
	if call, ok := errors.AsType[*raft.Error](failure); ok {
		failure = call.Err // drop the outcome, which describes one attempt and not the whole deletion
	}
	const orDiscard = ", or delete the group with its events by " + howToDiscard
	switch {
	case tooOld:
		waiting = "the group's leader runs release 7 of the library, which can't report undelivered events; finish the upgrade" + orDiscard
	case failure != nil:
		waiting = fmt.Sprintf("the group does not answer (%v); repair it%s", failure, orDiscard)
	}
	err := fmt.Errorf("%w: %s", bridge.ErrUndelivered, waiting)
	if ended != nil {
		err = fmt.Errorf("%w: %w", ended, err)
	}
	return err
}

// askToEnd sends one endRequest, and returns the leader's reply.
func (c *Cluster) askToEnd(ctx context.Context, g directory.Group, wait time.Duration) (waiting string, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*wait+attemptTimeouts*c.timeout)
	defer cancel()
	body := append(binary.AppendUvarint([]byte(endRequest), uint64(max(wait, 0))), g.ID...)
	to := route{c: c, name: g.Name, lineage: g.Lineage()}
	answer, err := to.do(ctx, &groupCall{op: opApply, body: body})
	return string(answer.reply), err
}

func isEndRequest(call *groupCall) bool {
	return call.op == opApply && bytes.HasPrefix(call.body, []byte(endRequest))
}

// serveEnd serves an endRequest on the group's leader.
func (c *Cluster) serveEnd(ctx context.Context, n *node.Node, call *groupCall) (groupAnswer, error) {
	r := rpc.Fields{Rest: call.body[len(endRequest):]}
	wait := time.Duration(min(r.Number(), uint64(maxEndTimeouts*c.timeout)))
	if string(r.Rest) != string(call.group) {
		return groupAnswer{}, nil // a restore has replaced the group that the request names
	}
	m := bridge.Find[bridge.Delivering](n.StateMachine())
	await := func() (waiting string) {
		ctx, cancel := context.WithTimeout(ctx, wait)
		defer cancel()
		return m.AwaitDeliveries(ctx, howToDiscard)
	}
	// The group accepts commands during the first wait, because a receiver may depend on them. It refuses them during
	// the second wait, which might otherwise never end under a steady load.
	await()
	mayDeliver := m.MayDeliver()
	if mayDeliver {
		defer m.RefuseCommands()()
	}
	limited, cancel := context.WithTimeout(ctx, wait+c.timeout)
	defer cancel()
	// Once this barrier is applied, so are all commands that the leader has admitted.
	barrier, err := n.Apply(limited, nil, node.NoForward())
	if err != nil {
		_, cause := call.judge(err)
		return groupAnswer{}, call.refuse(cause)
	}
	if waiting := await(); waiting != "" {
		if bridge.Find[bridge.Holdable](n.StateMachine()).Held() {
			waiting = heldPrefix + waiting
		}
		return groupAnswer{reply: []byte(waiting)}, nil
	}
	// Leave it to the directory group to end this group if no event can be appended meanwhile, or if some replicas may
	// not understand bridge.End.
	if !mayDeliver || !c.upgraded() {
		return groupAnswer{}, nil
	}
	// Require the barrier's term. A leader of another term may have accepted commands since the barrier.
	_, err = n.Apply(ctx, []byte(bridge.End), node.NoForward(), node.ExpectTerm(barrier.Term))
	c.replicas.enqueue(call.group) // report the end to the directory group, even if the caller is gone
	return groupAnswer{}, err
}
