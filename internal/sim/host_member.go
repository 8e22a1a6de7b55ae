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

// hosting is a member's place on a host.
type hosting struct {
	host  *host        // nil: the member has a machine of its own
	label raft.GroupID // its group, for the trace
	seat  *shard.Seat[*member]
	links *liveness.Links

	askedToShed bool // and has not done so yet

	bug     bug
	tripped bool // the bug has shown

	turnAt    time.Duration // of its last turn, by its clock
	heardAt   time.Duration // when it last got a message of its group, or needed none
	sentAt    time.Duration // when it last sent one to a member that works
	misledFor int           // election timeouts in a row, see [member.misled]
}

// bug is a defect that a member is given, and that must cost no other member.
type bug int

const (
	noBug        bug = iota
	panicsAtSend     // half way through an output
	skipsAnIndex     // in a write
)

// takeSeat gives a member that starts its place in the shard and in the liveness table.
func (m *member) takeSeat(o *core.Options) {
	m.seat = m.host.shard.Add(m)
	if m.Index < m.c.swarm.Members && m.LostBefore() && m.draw.Chance(0.5) { // it knows whom to expect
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
	if broken := (*checkers.Broken)(nil); errors.As(err, &broken) { // the shard has recovered it
		m.c.check(false, broken.Invariant, "%s: %s", m.label, broken.What)
	}
	if p := (*apply.Panic)(nil); errors.As(err, &p) {
		err = fmt.Errorf("%w\n%s", err, p.Stack)
	}
	m.c.check(m.tripped, "panic", "m%d of %s: %v", m.Index, m.label, err)
	m.host.s.count("a member fails")
	if m.stop(never); !m.out() {
		m.restartAfter(m.draw.Between(m.c.swarm.Election, notice*m.c.swarm.Election))
	}
}

// stop ends a member in a process that lives on, without a word to its peers.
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

// digest reports the state for a comparison, after a while in which the group could fall asleep.
func (m *member) digest(at raft.Index, pin apply.PinDigest) {
	d := message.Digest{Index: at}
	if pin != nil {
		state, err := pin()
		if err == nil {
			d.Sum, err = apply.Sum(context.Background(), state)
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

// askToShed has a running member take a snapshot, and then drop its trailing entries.
func (m *member) askToShed() bool {
	if !m.up() {
		return false
	}
	m.in.Shed, m.askedToShed = true, true
	m.arrived()
	return true
}

// freeMemory does at random what a Host does when a member is quiet, or memory is short.
func (m *member) freeMemory() {
	switch m.draw.Pick(16) {
	case 0:
		m.machine.Shrink()
		m.applyQueue.Shrink()
		m.snapshots.Applier.Shrink()
	case 1:
		m.machine.TrimCache(func(int) bool { return false })
	case 2, 3, 4:
		m.machine.TrimCache(func(int) bool { return true })
	}
}
