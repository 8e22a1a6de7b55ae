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

// A group may have events that it has yet to deliver to external receivers. Deleting the group would lose them, and a
// deletion is final once the directory group has recorded it. Only the group's leader can check that all events are
// delivered, and keep new ones out of the log. So Delete first asks that leader to shut the group down, and records the
// deletion afterwards.

// endRequest is the prefix of a request that asks a group's leader to shut the group down once all its events are
// delivered. The prefix is followed by the time to wait and the group's ID. The request is routed like a command.
// Release 7 of this library rejects it with raft.ErrFormat.
//
// The reply is empty if all events are delivered. Otherwise it says how many remain. It begins with heldPrefix if the
// group's deliveries are suspended, so that a retry is pointless.
const (
	endRequest = "\xc1end when delivered"
	heldPrefix = "held: "
)

// maxEndTimeouts limits, in election timeouts, how long one attempt to delete a group makes the group reject commands
// while its remaining events are delivered.
const maxEndTimeouts = 8

// howToDiscard tells users how to delete a group together with its undelivered events.
const howToDiscard = "Cluster.Discard or raftctl delete-group --discard-events"

// mustAwaitDeliveries reports whether the deletion of g must wait until g's leader confirms that all events are
// delivered.
//
// The answer is always yes if the application defines an event feed on any process. Otherwise g may still have events
// from a feed that was since removed, so the leader is asked once, and the answer is yes only if it reports such
// events. A failed request counts as no, so that a cluster without feeds can delete a group that is broken, or whose
// leader runs release 7 of this library.
func (c *Cluster) mustAwaitDeliveries(ctx context.Context, g directory.Group) bool {
	if c.hasFeeds() || c.anyProcess(func(p directory.Process) bool { return p.Labels[feedsLabel] != "" }) {
		return true
	}
	if g.Phase != directory.Ready && g.Phase != directory.Found {
		return false
	}
	limit := attemptTimeouts * c.timeout
	if deadline, ok := ctx.Deadline(); ok {
		// Spend at most a quarter of the caller's time on this check, and leave the rest for the deletion itself.
		limit = min(limit, time.Until(deadline)/4)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	waiting, _ := c.askToEnd(ctx, g, 0)
	return waiting != ""
}

// endWhenDelivered asks g's leader, with retries, to shut the group down once all its events are delivered. It also
// succeeds if a concurrent call deletes or restores the group first.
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
		// Ask the leader to wait for at most a quarter of the remaining time. It may wait that long twice (see
		// serveEnd), and its reply must still arrive before the deadline.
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
		// Strip the raft.Error wrapper, because its Outcome describes one attempt and not the whole deletion.
		failure = call.Err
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

// askToEnd asks g's leader once to shut the group down when all its events are delivered. The returned text describes
// the undelivered events, and is empty if there are none.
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

// serveEnd runs on the leader of a group that is about to be deleted. It waits until the group's events are delivered,
// and then, if necessary, appends the entry that shuts the group down.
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
	// Wait twice for the events to be delivered. During this first wait the group still accepts commands, because the
	// receiver of an event may need to apply some. During the second wait, below, it rejects commands, so that a steady
	// load can't keep adding events.
	await()
	mayDeliver := m.MayDeliver()
	if mayDeliver {
		defer m.RefuseCommands()()
	}
	limited, cancel := context.WithTimeout(ctx, wait+c.timeout)
	defer cancel()
	// Apply an empty entry as a barrier, to wait until all commands that this leader has already accepted are applied.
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
	// Don't append the shutdown entry bridge.End if the group can't produce new events anyway, or if some replicas may
	// be too old to understand the entry. The group then shuts down after the directory group has recorded the
	// deletion.
	if !mayDeliver || !c.upgraded() {
		return groupAnswer{}, nil
	}
	// Append the shutdown entry only in the term in which the events were checked. A leader of a later term may have
	// accepted commands that produce new events.
	_, err = n.Apply(ctx, []byte(bridge.End), node.NoForward(), node.ExpectTerm(barrier.Term))
	// Reconciling the group reports its shutdown to the directory group, even if the caller of Delete is gone.
	c.replicas.enqueue(call.group)
	return groupAnswer{}, err
}
