package sim

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/core/liveness"
	"github.com/jraft-go/jraft/internal/engine/shard"
	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// hosting is a simulated member's state for sharing a machine with other groups.
type hosting struct {
	// host is nil if the member has its own machine.
	host *host
	// label is the group name shown in the simulation's trace.
	label raft.GroupID
	seat  *shard.Seat[*member]
	links *liveness.Links

	// askedToShed is set from when the host asks the member to compact its log until it has done so.
	askedToShed bool

	memory memoryUse

	bug bug
	// tripped is set once the member has hit an injected bug. The member is then expected to fail.
	tripped bool

	// turnAt is when the member's event loop last ran, on the member's own clock.
	turnAt time.Duration
	// heardAt is when the member last received a message from its group. A sole voter always counts as having just
	// received one.
	heardAt time.Duration
	// sentAt is when the member last sent a message to a peer that was running and free of faults.
	sentAt time.Duration
	// misledFor is for how many election timeouts this idle member has failed to notice that its leader is gone.
	misledFor int
}

// bug is a defect injected into one member, to test that other members are unaffected.
type bug int

const (
	noBug bug = iota
	// panicsAtSend makes the member panic when it next sends a message.
	panicsAtSend
	skipsAnIndex // the member writes an entry with the wrong index
)

// takeSeat registers a starting member with its host's shared event loop and failure detector.
func (m *member) takeSeat(o *core.Options) {
	m.seat = m.host.shard.Add(m)
	// Sometimes give an initial voter that has lost its data the original bootstrap peer list.
	if m.Index < m.c.swarm.Members && m.LostBefore() && m.draw.Chance(0.5) {
		o.Peers = m.c.first
	}
	o.NeverFounds = o.NeverFounds || m.LostBefore()
	m.snapshots.Applier.Compare = m.digest
	if t := m.host.liveness; t != nil {
		m.links = t.Join(o.Group)
		o.Links = m.links
	}
}

func (m *member) leaveSeat() {
	if m.seat != nil {
		m.seat.Leave()
	}
	if m.links != nil {
		m.links.Close()
	}
	m.hosting = hosting{host: m.host, label: m.label}
}

// Turn implements shard.Member.
func (m *member) Turn(out *core.Output) (time.Duration, error) {
	now, slept := m.clock(), m.Status.Asleep
	m.turnAt, m.levels.Room = now, m.host.volume.Room()
	m.endTenure()
	m.noteAlone()
	m.noteLink()
	m.limitMemory()
	m.feed()
	if m.machine.Tick(now) {
		m.note("tick")
		m.inputs++
	}
	m.dispatch(now, out)
	m.freeMemory()
	m.checkLease()
	if m.Status.Asleep && !slept {
		m.note("sleeps")
		if m.c.serving {
			m.host.s.count("sleep amid faults")
		}
	}
	return m.machine.Deadline(), nil
}

// Left implements shard.Member.
func (m *member) Left(err error) {
	// A failed invariant check panics, and the event loop has converted that panic into err. Fail the run with the
	// original violation.
	if broken := (*checkers.Broken)(nil); errors.As(err, &broken) {
		m.c.check(false, broken.Invariant, "%s: %s", m.label, broken.What)
	}
	if p := (*apply.Panic)(nil); errors.As(err, &p) {
		err = fmt.Errorf("%w\n%s", err, p.Stack)
	}
	m.c.check(m.tripped, "panic", "m%d of %s: %v", m.Index, m.label, err)
	m.host.s.count("a member fails")
	m.stop(never)
	if !m.out() {
		m.restartAfter(m.draw.Between(m.c.swarm.Election, noticeTimeouts*m.c.swarm.Election))
	}
}

// stop ends a member without notifying its peers, while its process keeps running.
func (m *member) stop(restart time.Duration) {
	m.note("stops", uint64(restart))
	m.halt()
	m.disk.Crash(false)
	m.restartAfter(restart)
}

func (m *member) writeShared(w logmanager.Write) {
	if m.bug == skipsAnIndex && len(w.Entries) > 0 {
		e := w.Entries[0]
		e.Index++
		m.tripped, w.Entries = true, []raft.Entry{e}
	}
	m.note("write", w.Seq, uint64(w.Truncate), uint64(len(w.Entries)), uint64(w.Compact))
	m.checkUnwrittenBudget(&w)
	m.seat.Write(w)
}

func (m *member) sendShared(msg *raft.Message) {
	m.tripped = m.tripped || m.bug == panicsAtSend
	invariant.Check(m.bug != panicsAtSend, "the member has no bug")
	if m.c.member(msg.To).works() {
		m.sentAt = m.c.now
	}
	m.seat.Send([]raft.Message{*msg}, m.machine)
}

// digest hashes the member's state for comparison with the other replicas. It delays the result randomly, to test that
// the comparison completes even if the group has gone idle.
func (m *member) digest(at raft.Index, pin apply.PinDigest) {
	d := message.Digest{Index: at}
	if pin != nil {
		state, err := pin()
		if err == nil {
			d.Sum, _, err = apply.Sum(context.Background(), state)
		}
		m.c.check(err == nil, "I30 replicas agree", "m%d has no digest: %v", m.Index, err)
	}
	m.after(m.draw.Wait(m.c.swarm.Election), func() {
		if at > m.levels.Verifying.Digest.Index {
			m.levels.Verifying.Digest = d
			m.arrived()
		}
	})
}

// askToShed asks the member to free space in the shared log, by taking a snapshot and compacting even the entries that
// it would normally retain. It returns false if the member is down.
func (m *member) askToShed() bool {
	if !m.up() {
		return false
	}
	m.in.Shed, m.askedToShed = true, true
	m.arrived()
	return true
}
