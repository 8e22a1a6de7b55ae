package sim

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	decide "github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/record"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// admin simulates both ends of a member's admin API, for membership changes and leadership transfers. It runs an
// AdminClient for each call by a local user, and passes incoming requests to the member. It lasts until the member
// stops.
type admin struct {
	m *member // nil while the member is down
	// ids maps the member's own numbering of admin requests to the cluster-wide IDs that the invariant checkers use.
	// Request n has the ID ids[n-1].
	ids []uint64
	// calls holds the users' calls that have not returned yet.
	calls []*call
}

// call is a user's ChangePeers or TransferLeadership call in progress, with the AdminClient that forwards it to the
// leader.
type call struct {
	*checkers.Call
	m      *member
	client *decide.AdminClient
	timer  time.Duration // the client's next deadline, in virtual time
}

// anyWithLeader returns a member that knows the leader, if there is one.
func (c *Cluster) anyWithLeader(u float64) *member {
	first := swarm.Scale(u, len(c.members))
	for i := range c.members {
		if m := c.members[(first+i)%len(c.members)]; m.up() && m.Status.Leader != "" {
			return m
		}
	}
	return c.members[first]
}

// callIDs is how many request IDs are reserved for the attempts of each admin call. Call n starts at n*callIDs.
const callIDs = 1 << 20

// userCalls simulates a user who calls ChangePeers or TransferLeadership on the member. The patience argument is the
// call's timeout.
func (m *member) userCalls(w *checkers.Call, ifIndex raft.Index, patience time.Duration) *call {
	x := m.newCall(w, ifIndex, patience)
	m.after(0, x.run)
	m.after(patience, x.giveUp)
	return x
}

func (m *member) newCall(w *checkers.Call, ifIndex raft.Index, patience time.Duration) *call {
	s := m.machine.Status()
	m.c.history.Call(w, &s)
	m.note("call", w.Number, record.Bit(w.Transfer), uint64(len(w.Edits)), uint64(ifIndex))
	r := decide.AdminRequest{ID: w.Number * callIDs, Op: decide.OpChangePeers, Edits: w.Edits,
		IfIndex: ifIndex}
	if w.Transfer {
		r = decide.AdminRequest{ID: w.Number * callIDs, Op: decide.OpTransfer, To: w.To}
	}
	x := &call{Call: w, m: m}
	x.client = decide.NewAdminClient(m.ID, m.c.swarm.Election, r, m.clock()+patience)
	m.admin.calls = append(m.admin.calls, x)
	return x
}

func (x *call) giveUp() {
	x.client.Cancel(errImpatient)
	x.run()
}

// run performs the actions that the call's AdminClient asks for, such as sending the request to the leader, until the
// client is done or has to wait.
func (x *call) run() {
	m, life := x.m, x.m.Life
	for m.Life == life {
		s := m.machine.Status()
		leader := raft.Peer{ID: s.Leader}
		leader.Addr, _ = m.machine.Address(s.Leader)
		step, a := x.client.Next(m.clock(), leader, s.Configuration.Index, s.Removed)
		switch step {
		case decide.AdminDone:
			x.returns()
			return
		case decide.AdminServe:
			m.note("serve own", x.Number, a.Number)
			m.admin.receive(a.Request, func(r decide.AdminReply) {
				x.client.Decided(m.clock(), a.Number, r)
				x.run()
			})
		case decide.AdminWithdraw:
			m.admin.give(decide.AdminInput{Request: a.Request, Withdrawn: errImpatient})
		case decide.AdminSend:
			x.send(a)
		default:
			x.arm()
			return
		}
	}
}

// arm sets a timer that calls x.run at the AdminClient's next deadline.
func (x *call) arm() {
	at, ok := x.client.Deadline()
	at = max(x.m.virtual(at), x.m.c.now)
	if !ok || at == x.timer {
		return
	}
	x.timer = at
	x.m.after(at-x.m.c.now, func() {
		if x.timer == at {
			x.timer = 0
			x.run()
		}
	})
}

// send carries a request to another member. As over a real connection, the request arrives at most once. The reply may
// arrive twice. Both request and reply may be late, lost or damaged.
func (x *call) send(a decide.AdminAttempt) {
	m, c := x.m, x.m.c
	to := c.memberAt(a.To.Addr)
	m.note("send request", x.Number, a.Number, a.Request.ID%callIDs, uint64(a.Request.IfIndex))
	replied := func(reply []byte, err error) {
		x.client.Replied(m.clock(), a.Number, reply, err)
		x.run()
	}
	if to == nil || to == m {
		m.after(c.swarm.LinkDelay, func() { replied(nil, transport.ErrUnreachable) })
		return
	}
	n, life, arrived := len(c.members), m.Life, false
	there, back := c.links[m.Index*n+to.Index], c.links[to.Index*n+m.Index]
	there.send(a.Bytes, fetches, func(request []byte) {
		if arrived || !c.firing {
			// Drop a duplicate request, as a real connection would. Also drop all requests once fault injection has
			// ended.
			return
		}
		arrived = true
		to.after(0, func() {
			to.admin.serve(m.ID, request, func(reply []byte) {
				back.send(reply, fetches, func(reply []byte) {
					if m.Life == life {
						m.after(0, func() { replied(reply, nil) })
					}
				})
			})
		})
	})
}

// returns ends the call, and checks the outcome that the user gets.
func (x *call) returns() {
	m, r := x.m, x.client.Reply()
	for i, other := range m.admin.calls {
		if other == x {
			m.admin.calls = append(m.admin.calls[:i], m.admin.calls[i+1:]...)
			m.note("returns", x.Number, record.Bit(r.Err != nil), record.Bit(r.Unknown))
			m.c.history.Returned(x.Call, &r.Configuration, r.To, r.Err, r.Unknown)
			x.count(&m.c.report.Membership, &r)
			return
		}
	}
}

func (x *call) count(n *record.Membership, r *decide.AdminReply) {
	n.CallsRepeated += int(record.Bit(r.Known))
	switch {
	case r.Err == nil && x.Transfer:
		n.CallTransferred++
	case r.Err == nil:
		n.CallChanged++
	case r.Unknown:
		n.CallUnknown++
	default:
		x.m.c.check(expectedRefusal(r.Err) || errors.Is(r.Err, errImpatient) ||
			errors.Is(r.Err, raft.ErrNotAllowed) || errors.Is(r.Err, raft.ErrRemoved),
			"I19 answers tell the truth", "call %d: %v", x.Number, r.Err)
		n.CallRefused++
	}
}

// leaderChanged wakes the member's pending admin calls, so that they can retry at the new leader.
func (a *admin) leaderChanged() {
	for _, x := range a.calls {
		a.m.after(0, x.run)
	}
}

// giveUp cancels the member's pending admin calls. The simulator calls it when the faults end.
func (a *admin) giveUp() {
	for _, x := range a.calls {
		a.m.after(0, x.giveUp)
	}
}

// replier passes the reply to an admin request to a callback. It does so asynchronously, in a separate simulator event.
type replier struct {
	m     *member
	reply func(r decide.AdminReply)
}

// AdminReplied implements member.AdminCaller.
func (p replier) AdminReplied(r decide.AdminReply) { p.m.after(0, func() { p.reply(r) }) }

// receive passes an admin request to the member. It rejects a membership change if too many of the resulting voters
// have lost their logs for the group to survive.
func (a *admin) receive(r decide.AdminRequest, reply func(r decide.AdminReply)) {
	a.m.feed()
	if !a.m.c.survivesChange(a.m, r.Edits) {
		replier{a.m, reply}.AdminReplied(decide.AdminReply{Err: raft.ErrNoLeader})
		return
	}
	a.give(decide.AdminInput{Request: r, Caller: replier{a.m, reply}})
}

// give makes the member process an admin request at once. If the request were queued, the caller's check that it is
// safe could become stale.
func (a *admin) give(in decide.AdminInput) {
	a.m.in.Admin = append(a.m.in.Admin, in)
	a.m.feed()
	a.m.arrived()
}

// serve answers an admin request from another member. It drops a corrupted request, which a real transport would
// reject.
func (a *admin) serve(from raft.PeerID, request []byte, answer func(reply []byte)) {
	m := a.m
	r, err := decide.DecodeAdminRequest(request)
	if err != nil {
		return
	}
	r.From = from
	var reply func(x decide.AdminReply)
	reply = func(x decide.AdminReply) {
		// Process queued messages before checking that the sender is a voter, because they may change the
		// configuration.
		m.feed()
		if conf := m.machine.Status().Configuration; x.Unauthorized && conf.IsVoter(from) {
			r.Allowed = true
			m.admin.receive(r, reply)
			return
		} else if x.Unauthorized {
			x.Err = fmt.Errorf("%w: %s has no vote", raft.ErrNotAllowed, from)
		}
		b, err := decide.EncodeAdminReply(&x)
		m.c.check(err == nil, "codec", "encode a reply: %v", err)
		answer(b)
	}
	m.admin.receive(r, reply)
}

// rawID is set in the ID of an admin request that the simulator submits directly to a member, rather than through a
// simulated client. The remaining bits hold checkers.Request.ID.
const rawID = 1 << 63

// askRaw queues an admin request directly at the member, to test requests that an AdminClient would never send. The
// reply is discarded, but the checkers still see the result.
func (a *admin) askRaw(w *checkers.Request, r decide.AdminRequest) {
	r.ID = rawID | w.ID
	a.m.in.Admin = append(a.m.in.Admin, decide.AdminInput{Request: r, Caller: nobody{}})
}

func (a *admin) withdrawRaw(w *checkers.Request) {
	r := decide.AdminRequest{ID: rawID | w.ID}
	a.m.in.Admin = append(a.m.in.Admin, decide.AdminInput{Request: r, Withdrawn: errImpatient})
}

type nobody struct{}

// AdminReplied implements member.AdminCaller.
func (nobody) AdminReplied(decide.AdminReply) {}

// accepted registers an admin request with the invariant checkers, just before the Raft core gets it. It stores the
// checkers' ID in t.Number, so that the result can be matched to the request.
func (a *admin) accepted(t decide.AdminTask) decide.AdminTask {
	m, h := a.m, a.m.c.history
	if t.Request.ID&rawID != 0 {
		t.Number = t.Request.ID &^ rawID
		if t.Withdrawn == nil {
			a.ids = append(a.ids, t.Number)
		}
		return t
	}
	if t.Withdrawn != nil {
		// Count the cancellation as a separate input, because some checks apply only after the member has handled
		// exactly one input.
		m.inputs++
		t.Number, t.Withdrawn = a.ids[t.Number-1], fmt.Errorf("%w: %w", errImpatient, t.Withdrawn)
		m.note("withdraw", t.Number)
		return t
	}
	s := m.machine.Status()
	var r *checkers.Request
	if t.Request.Op == decide.OpTransfer {
		r = h.AskTransfer(m.Member, &s, t.Request.To)
	} else {
		r = h.Ask(m.Member, &s, t.Request.Edits)
	}
	h.Accepted(r, h.CallOf(t.Request.ID/callIDs), t.Request.From, &s)
	m.note("takes", r.ID, t.Request.ID/callIDs, t.Request.ID%callIDs)
	a.ids, t.Number = append(a.ids, r.ID), r.ID
	return t
}

// decided checks the results of membership changes and leadership transfers. It then converts their simulator IDs back
// to the member's request numbers.
func (a *admin) decided(_ time.Duration, changes []core.Changed, transfers []core.Transferred) {
	for i := range changes {
		a.m.onChanged(&changes[i])
		changes[i].ID = a.number(changes[i].ID)
	}
	for i := range transfers {
		a.m.onTransferred(&transfers[i])
		transfers[i].ID = a.number(transfers[i].ID)
	}
}

// number converts the simulator's ID of an admin request to the member's sequence number for it.
func (a *admin) number(id uint64) uint64 { return uint64(slices.Index(a.ids, id) + 1) }
