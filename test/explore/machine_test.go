package explore

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/member/membertest"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/replicator"
)

// This is the only file that calls the member.

const group = "g"

// machine is a running member with its host, which carries out every output at once, except for the
// writes to a disk that hangs.
type machine struct {
	// cutFrom is the member whose messages don't arrive. It is set only while liveness is checked.
	cutFrom raft.PeerID

	id      raft.PeerID
	options *options
	member  *membertest.Member
	now     time.Duration
	waits   int // how often the time of all members has moved on

	disk    disk
	hangs   bool               // the disk
	writes  []logmanager.Write // that are not finished, oldest first
	written uint64             // the number of the last one that is

	situation core.Situation
	applied   raft.LogID
	leaseEnd  time.Duration
	changing  bool // a change of the membership was asked for, and has not ended
	reading   reading
	// committedFirst is the last term in which this member has committed more than its leader.
	committedFirst raft.Term
	// resumed is set once a vote has made this member a candidate or the leader after its timeout.
	resumed bool

	// requests are those of the last round of votes or pre-votes. They stay in the network, and may
	// arrive at any time and repeatedly, until that election is over for this member.
	requests []raft.Message

	// What the inputs have led to. Whoever needs it takes it.
	sent      []raft.Message
	placed    raft.LogID // the last command
	readIndex raft.Index // of the last read
}

// options are what a member is started with.
type options struct {
	peers       raft.Configuration
	neverFounds bool
	leases      bool
	witness     bool

	noRelay, forwardOnly bool

	followerCommit, lateVotes, forks bool
}

// start starts the member from its disk. Unfinished writes are lost.
func (m *machine) start() {
	*m = machine{id: m.id, options: m.options, now: m.now, waits: m.waits, disk: m.disk}
	m.applied = m.disk.newest.Last
	m.member = must(membertest.Start(core.Options{
		Cluster: "explore", Group: group, ID: m.id, Addr: peer(m.id).Addr, StartNonce: 1,
		ForwardOnly: m.options.forwardOnly, Witness: m.options.witness, FollowerCommit: m.options.followerCommit,
		Peers: m.options.peers, NeverFounds: m.options.neverFounds, LeaseReads: m.options.leases,
		ElectionTimeout: electionTimeout, HeartbeatInterval: heartbeatInterval,
		Replication:     replicator.Limits{BatchBytes: 1}, // one entry a message
		MaxCommandBytes: 1 << 10, MaxPendingBytes: 1 << 20, MaxApplyBytes: 1 << 20, MaxPendingReads: 9,
		CacheBytes: 1 << 20, KeepSnapshots: 1, Damaged: new(m.disk.damaged),
	}, m.now, m.disk.stored(), m.disk.newest))
	m.drawFrom(m.usualDraw())
	m.carryOut()
}

// fixedDraw makes what a member draws depend on its directory alone, and not on how often it has
// drawn. The number is small, so timers have next to no jitter.
type fixedDraw uint64

func (d fixedDraw) Uint64() uint64 { return uint64(d) }

func (m *machine) usualDraw() fixedDraw { return fixedDraw(1<<32 + m.disk.hard.Incarnation<<4) }

// drawFrom replaces the core's source of randomness, for which it has no option.
func (m *machine) drawFrom(source rand.Source) {
	field := coreOf(reflect.ValueOf(m.member)).Elem().FieldByName("rand")
	writable(field).Set(reflect.ValueOf(rand.New(source)))
}

// coreOf returns the pointer to the core, given one to a [membertest.Member].
func coreOf(m reflect.Value) reflect.Value {
	return m.Elem().FieldByIndex(coreField.Index)
}

var coreField, _ = reflect.TypeFor[membertest.Member]().FieldByName("core")

// carryOut does what the member asks for, until it asks for nothing.
func (m *machine) carryOut() {
	for o := (core.Output{}); m.member.Take(m.now, &o); {
		m.noteResumption(o.Situation)
		m.situation, m.leaseEnd = o.Situation, o.Readable.LeaseEnd
		m.post(o.Messages)
		if o.Write.Seq != 0 {
			m.writes = append(m.writes, o.Write)
		}
		for _, f := range o.Fetches {
			m.member.Fetched(m.now, f, m.disk.between(f.Lo, f.Hi))
		}
		if n := len(o.Apply); n > 0 {
			m.apply(o.Apply[n-1].ID())
		}
		if o.Restore != nil {
			m.apply(o.Restore.Last)
		}
		if o.Install != nil && o.Install.From != "" {
			s := m.asKept(o.Install.Meta)
			m.disk.publish(s)
			m.member.Installed(m.now, s, true)
		}
		if o.Save {
			m.save()
		}
		// The snapshot from after a finished or abandoned skip may be late, so it is left to a step.
		if o.SaveForGap && m.applied.Index < skipTo && m.snapshot().Configuration.SkipTo.Index != 0 {
			m.save()
		}
		if o.Skip.Index != 0 {
			s := m.snapshot()
			s.Last = o.Skip
			m.disk.publish(s)
			m.member.Installed(m.now, s, true)
		}
		m.changing = m.changing && len(o.Changes) == 0
		for _, p := range o.Placed {
			m.placed = p.At
		}
		for _, r := range o.Reads {
			m.readIndex = r.Index
			m.reading.note(r)
		}
		for !m.hangs && len(m.writes) > 0 {
			m.completeWrite()
		}
	}
	if len(m.requests) > 0 && m.requests[0].Term <= m.situation.Term &&
		m.situation.Role != core.Candidate {
		m.requests = nil
	}
}

func (m *machine) noteResumption(next core.Situation) {
	campaigns := next.Role == core.Candidate || next.Role == core.Leader
	m.resumed = m.resumed || (campaigns && m.situation.Role == core.PreCandidate && next.Term == m.situation.Term)
}

// post sends the messages whose receiver's address is known.
func (m *machine) post(messages []raft.Message) {
	if m.options.noRelay {
		messages = slices.DeleteFunc(slices.Clone(messages), func(m raft.Message) bool { _, is := m.Body.(*message.Relay); return is })
	}
	var requests []raft.Message
	for _, msg := range messages {
		if addr, _ := m.member.Destination(&msg); addr != peer(msg.To).Addr {
			continue
		}
		m.sent = append(m.sent, msg)
		if _, asks := msg.Body.(*message.RequestVote); asks {
			requests = append(requests, msg)
		}
	}
	if requests != nil {
		m.requests = requests
	}
}

func (m *machine) apply(last raft.LogID) {
	m.applied = last
	m.member.AppliedUpTo(last.Index)
}

func (m *machine) completeWrite() {
	w := m.writes[0]
	m.writes, m.written = m.writes[1:], w.Seq
	m.disk.write(w)
	m.member.Written(w.Seq)
}

// log returns the disk as it is once all writes are finished.
func (m *machine) log() disk {
	d := m.disk
	for _, w := range m.writes {
		d.write(w)
	}
	return d
}

// save takes a snapshot of what is applied.
func (m *machine) save() {
	s := m.snapshot()
	m.disk.publish(s)
	m.member.Saved(m.now, s)
}

func (m *machine) snapshot() raft.SnapshotMeta {
	log, s := m.log().withGap(), m.disk.newest
	if list := configurations(log.between(s.Last.Index+1, m.applied.Index)); len(list) > 0 {
		s.Configuration = list[len(list)-1]
	}
	s.Last, s.Mark = m.applied, m.options.witness
	return s
}

// awaitsFirstLeader reports whether the log ends with the first peers, or with a recovery.
func (m *machine) awaitsFirstLeader() bool {
	last := m.disk.entries[max(len(m.disk.entries)-1, 0):]
	return m.disk.stored().Last.Term == 0 || slices.ContainsFunc(configurations(last), func(c raft.Configuration) bool { return !c.Founded() })
}

func (m *machine) status() core.Status     { return m.member.Status() }
func (m *machine) leads() bool             { return m.situation.Role == core.Leader }
func (m *machine) deadline() time.Duration { return m.member.Deadline() }

// The inputs. Each is followed by carryOut.

func (m *machine) tick()                    { m.member.Tick(m.now) }
func (m *machine) receive(msg raft.Message) { m.member.Receive(m.now, msg) }
func (m *machine) read()                    { m.member.Read(m.now) }
func (m *machine) transfer(to raft.PeerID)  { m.member.Transfer(m.now, to) }
func (m *machine) loseStream()              { m.member.StreamBroken(m.now, m.situation.Leader) }

func (m *machine) propose() {
	m.member.Propose(m.now, core.Proposal{Data: []byte("x")})
}

func (m *machine) requestSkip() {
	chunk := message.RestoreChunk{ID: skipTo, Number: message.RestoreSkip, Abandon: true}
	m.member.Propose(m.now, core.Proposal{Kind: raft.EntryRestore, Data: chunk.Encode()})
}

func (m *machine) change(edits []message.Edit) {
	m.changing = true
	m.member.Change(m.now, 0, edits...)
}

// recoverStopped stops the member, does what node.Recover does, and starts the member again.
func (m *machine) recoverStopped(term raft.Term, voters []raft.Peer) {
	m.start()
	m.drawFrom(fixedDraw(term - m.disk.hard.Term - 1))
	must(0, m.member.ResetPeers(m.now, voters))
	m.drawFrom(m.usualDraw())
	m.carryOut()
	m.start()
}

func (m *machine) setHeartbeat(interval time.Duration) {
	t := m.member.Timeouts()
	t.Heartbeat = interval
	m.member.Tune(m.now, member.Tuning{Timeouts: t})
}

// keepLeading lets an election timeout pass at a leader, which does not check its quorum for
// another one. A leader puts that check off whenever its timeout is lowered.
func (m *machine) keepLeading() {
	m.now += electionTimeout
	usual := m.member.Timeouts()
	longer := usual
	longer.Election++
	m.member.Tune(m.now, member.Tuning{Timeouts: longer})
	m.member.Tune(m.now, member.Tuning{Timeouts: usual})
}
