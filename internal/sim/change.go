package sim

import (
	"errors"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	decide "github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/record"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/raft"
)

var errImpatient = errors.New("the caller has stopped waiting")

// operator asks for random changes of the membership and transfers of leadership.
type operator struct {
	c    *Cluster
	draw *swarm.Stream
	// aims supplies the random choices about witnesses. It is a separate stream, so that those choices don't affect the
	// operator's other random choices.
	aims *swarm.Stream
	// last is the operator's previous membership change, kept so that it can be repeated. It was based on the
	// configuration at log index o.from.
	last []message.Edit
	from raft.Index
}

func (c *Cluster) startOperator() {
	if !c.swarm.Membership.Changes {
		return
	}
	o := &operator{c: c, draw: swarm.NewStream(c.Seed, 7000), aims: swarm.NewStream(c.Seed, 7008)}
	o.next()
}

func (o *operator) next() {
	o.c.after(o.draw.Wait(o.c.swarm.Membership.Gap), func() {
		if o.c.serving {
			o.act()
			o.next()
		}
	})
}

// act sends one random request, usually to a member that believes it is the leader.
func (o *operator) act() {
	c, w := o.c, &o.c.swarm.Membership
	who, astray, transfer := o.draw.Unit(), o.draw.Chance(w.Astray), o.draw.Chance(w.Transfers)
	whom, again, stale := o.draw.Unit(), o.draw.Chance(0.1), o.draw.Unit()
	patience := o.draw.Between(w.Patience/20, w.Patience)
	forwards, late := o.draw.Chance(0.5), o.draw.Wait(c.swarm.Election)
	user, whose := o.draw.Chance(w.Users), o.draw.Unit()
	m := c.anyLeader(who)
	if m == nil || astray {
		m = c.members[swarm.Scale(who, len(c.members))]
	}
	if user && !astray {
		m = c.anyWithLeader(whose)
	}
	if !m.up() {
		return
	}
	conf := m.machine.Status().Configuration
	edits := c.withWitnesses(o.aims, &conf, c.swarm.Edits(o.draw, &conf, c.peers()))
	again = again && o.last != nil
	if again {
		edits = o.last
	} else {
		o.last, o.from = edits, conf.Index
	}
	switch {
	case transfer && user:
		m.userCalls(&checkers.Call{Transfer: true, To: c.transferTarget(whom)}, 0, patience)
		return
	case transfer:
		c.askTransfer(m, c.transferTarget(whom))
		return
	}
	ifIndex := raft.Index(0)
	switch {
	case again && stale < 0.5:
		ifIndex = o.from
	case stale < 0.2:
		ifIndex = conf.Index - raft.Index(record.Bit(stale < 0.05 && conf.Index > 1))
	}
	// Skip a change that would leave the group without a quorum. A simulated user's change is checked later, by
	// admin.receive on the leader.
	if user {
		m.userCalls(&checkers.Call{Edits: edits}, ifIndex, patience)
	} else if !c.survivesChange(m, edits) {
		return
	} else {
		c.askChange(m, edits, ifIndex, patience)
	}
	for _, e := range edits {
		if e.Kind == message.EditAddr {
			c.after(late, func() {
				if x := c.member(e.Peers[0].ID); c.serving && x != nil {
					x.move(e.Peers[0].Addr, forwards)
				}
			})
		}
	}
}

// survivesChange reports whether the group would keep a quorum after the membership change. It may not, because voters
// can have lost their logs without the leader noticing.
func (c *Cluster) survivesChange(m *member, edits []message.Edit) bool {
	conf := m.machine.Status().Configuration
	target, err := message.ApplyEdits(&conf, edits)
	return err != nil ||
		!c.history.Excuse(checkers.LostMajority, !c.majorityKeepsDirectories(m, target.Voters, nil))
}

// transferTarget draws the target of a leadership transfer. An empty result lets the leader choose.
func (c *Cluster) transferTarget(u float64) raft.PeerID {
	if n := swarm.Scale(u, 2*len(c.members)); n < len(c.members) {
		return c.members[n].ID
	}
	if l := c.leader(); l != nil && u < 0.8 { // pick one of the leader's voters
		voters := l.Status.Configuration.Voters
		return voters[swarm.Scale((u-0.5)/0.3, len(voters))].ID
	}
	return ""
}

// askChange asks a member for a membership change. If patience is nonzero, it is the timeout after which the request is
// withdrawn.
func (c *Cluster) askChange(
	m *member, edits []message.Edit, ifIndex raft.Index, patience time.Duration,
) *checkers.Request {
	r := &checkers.Request{Life: m.Life}
	ask := func() {
		s := m.machine.Status()
		r = c.history.Ask(m.Member, &s, edits)
		r.IfIndex = ifIndex
		m.note("change", r.ID, uint64(edits[0].Kind), uint64(len(edits)), uint64(ifIndex))
		for _, e := range edits {
			c.report.Membership.Kinds[e.Kind]++
		}
		m.admin.askRaw(r, decide.AdminRequest{Op: decide.OpChangePeers, Edits: edits, IfIndex: ifIndex})
		if patience == 0 {
			return
		}
		m.after(patience, func() {
			if !r.Answered {
				m.note("abandon", r.ID)
				m.input(func() { m.admin.withdrawRaw(r) })
			}
		})
	}
	m.call(func() { m.input(ask) })
	return r
}

func (m *member) onChanged(ch *core.Changed) {
	r := m.c.history.Changed(m.Member, ch)
	m.note("changed", ch.ID, uint64(ch.Configuration.Index), record.Bit(ch.Err != nil),
		record.Bit(ch.Unknown))
	n := &m.c.report.Membership
	switch {
	case r.Err == nil:
		n.Done++
	case ch.Unknown:
		n.Unknown++
	case errors.Is(r.Err, raft.ErrCatchUp):
		n.Lagged++
	case errors.Is(r.Err, errImpatient):
		n.Withdrawn++
	case errors.Is(r.Err, raft.ErrLeadershipLost):
		n.Failed++
	default:
		m.c.check(expectedRefusal(r.Err), "I19 answers tell the truth", "m%d refuses change %d: %v",
			m.Index, ch.ID, r.Err)
		n.Refused++
	}
}

func expectedRefusal(err error) bool {
	for _, e := range []error{
		raft.ErrNotLeader, raft.ErrNoLeader, raft.ErrTransferring, raft.ErrChangeInProgress,
		raft.ErrConfigurationStale, raft.ErrBadConfiguration, raft.ErrNotElectable, raft.ErrCatchUp,
	} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}

func (c *Cluster) askTransfer(m *member, to raft.PeerID) *checkers.Request {
	r := &checkers.Request{Life: m.Life}
	ask := func() {
		s := m.machine.Status()
		r = c.history.AskTransfer(m.Member, &s, to)
		m.note("transfer", r.ID)
		m.admin.askRaw(r, decide.AdminRequest{Op: decide.OpTransfer, To: to})
	}
	m.call(func() { m.input(ask) })
	return r
}

func (m *member) onTransferred(t *core.Transferred) {
	r := m.c.history.Transferred(m.Member, t)
	m.note("transferred", t.ID, record.Bit(t.Err != nil), record.Bit(t.Unknown))
	n := &m.c.report.Membership
	switch {
	case r.Err == nil:
		n.Transferred++
	case t.Unknown:
		n.TransferUnknown++
	default:
		m.c.check(expectedRefusal(r.Err), "I19 answers tell the truth", "m%d refuses transfer %d: %v",
			m.Index, t.ID, r.Err)
		n.NotTransferred++
	}
}

// countStage records, for the run's statistics, which phase of a membership change or leadership transfer a leader's
// crash interrupts.
func (m *member) countStage() {
	n, s := &m.c.report.Membership, &m.Status
	switch {
	case s.Role != core.Leader:
	case s.Configuration.Joint():
		n.CrashedJoint++
	case s.Changing != nil && s.Configuration.Index > s.Committed:
		n.CrashedLast++
	case s.Changing != nil:
		n.CrashedCatchingUp++
	case s.Transferring != "":
		n.CrashedTransferring++
	}
}
