package others

import (
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/member/membertest"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// ours is a member that runs this library's protocol, as it ships.
type ours struct {
	id     raft.PeerID
	host   host
	member *membertest.Member
	disk   stored
	writes []logmanager.Write // in flight
	result core.Changed       // of the last change
	out    core.Output
}

// startOurs starts a member. Each start needs another seed.
func startOurs(now time.Duration, id raft.PeerID, seed uint64, disk stored, h host) *ours {
	disk.hard.Incarnation = incarnationOf(id)
	s := logmanager.Stored{HardState: disk.hard}
	for _, e := range disk.log {
		if n := len(s.Runs); n == 0 || s.Runs[n-1].Term != e.Term {
			s.Runs = append(s.Runs, logmanager.Run{First: e.Index, Term: e.Term})
		}
		if e.Kind == raft.EntryConfiguration {
			s.Configurations = append(s.Configurations, e)
		}
		s.Last = e.ID()
	}
	c, err := membertest.Start(core.Options{
		Group: "g", ID: id, Addr: string(id) + ":1",
		ElectionTimeout: electionTimeout, HeartbeatInterval: heartbeatInterval,
		Seed: seed, StartNonce: seed<<8 | number(id),
		MaxCommandBytes: 1 << 20, MaxPendingBytes: 1 << 20, MaxApplyBytes: 1 << 20, MaxPendingReads: 100,
		CacheBytes: 500, // so that older entries are read from the disk
	}, now, s, raft.SnapshotMeta{})
	if err != nil {
		panic(fmt.Sprintf("member %s does not start: %v", id, err))
	}
	disk.log = slices.Clip(disk.log) // others may share it
	return &ours{id: id, host: h, member: c, disk: disk}
}

func (m *ours) tick(now time.Duration) {
	m.member.Tick(now)
	m.carryOut(now)
}

func (m *ours) receive(now time.Duration, msg any) {
	m.member.Receive(now, msg.(raft.Message))
	m.carryOut(now)
}

func (m *ours) propose(now time.Duration, command []byte) {
	m.member.Propose(now, core.Proposal{Data: command, NoForward: true})
	m.carryOut(now)
}

func (m *ours) transfer(now time.Duration, to raft.PeerID) {
	m.member.Transfer(now, to)
	m.carryOut(now)
}

func (m *ours) lostConnection(now time.Duration, to raft.PeerID) {
	m.member.StreamBroken(now, to)
	m.carryOut(now)
}

// carryOut does what the member asks for, except that writes wait for sync.
func (m *ours) carryOut(now time.Duration) {
	for m.member.Take(now, &m.out) {
		o := &m.out
		if o.Write.Seq != 0 {
			m.writes = append(m.writes, o.Write)
		}
		for _, msg := range o.Messages {
			m.host.send(m.id, msg.To, msg)
		}
		for _, r := range o.Changes {
			m.result = r
		}
		for _, f := range o.Fetches {
			m.member.Fetched(now, f, slices.Clone(m.disk.log[f.Lo-1:f.Hi]))
		}
		for _, e := range o.Apply {
			m.host.apply(m.id, e)
			m.member.AppliedUpTo(e.Index)
		}
		if o.Save || o.Install != nil || o.Restore != nil {
			panic("a snapshot is wanted, though no log was ever compacted")
		}
	}
}

func (m *ours) sync(now time.Duration) {
	for len(m.writes) > 0 {
		seq := m.writes[len(m.writes)-1].Seq
		m.write(len(m.writes))
		m.member.Written(seq)
		m.carryOut(now)
	}
}

// write makes the oldest n writes durable.
func (m *ours) write(n int) {
	for _, w := range m.writes[:n] {
		if w.HardState != nil {
			m.disk.hard = *w.HardState
		}
		if w.Truncate != 0 {
			m.disk.log = slices.Clip(m.disk.log[:w.Truncate-1])
		}
		m.disk.log = append(m.disk.log, w.Entries...)
	}
	m.writes = slices.Delete(m.writes, 0, n)
}

func (m *ours) crash(kept int) stored {
	m.write(min(kept, len(m.writes)))
	return m.disk
}

func (m *ours) leads() (raft.Term, bool) {
	return m.out.Situation.Term, m.out.Situation.Role == core.Leader
}

func (m *ours) status() status {
	s := m.member.Status()
	return status{s.Role.String(), s.Term, s.Vote, s.Leader, s.Last, s.Committed}
}
