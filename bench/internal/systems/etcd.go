package systems

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/server/v3/storage/wal"
	eraft "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"go.uber.org/zap"
	"google.golang.org/protobuf/encoding/protodelim"

	"github.com/jraft-go/jraft/bench/internal/control"
)

// etcd is go.etcd.io/raft with the log of etcd's server. The library leaves everything else to its
// users: here that is one goroutine that does what etcd's server does, in the same order, and a TCP
// connection in each direction between two members.
type etcd struct {
	fatal    func(error)
	recovery bool
	// electionTicks is the election timeout.
	electionTicks int
	addr          string
	dir           string
	listener      net.Listener
	id            uint64
	raft          *eraft.RawNode
	memory        *eraft.MemoryStorage
	log           *wal.WAL
	peers         map[uint64]*etcdPeer
	machine

	mu       sync.Mutex
	incoming etcdInbox
	// conns has the accepted and the dialed connections, for stop to close.
	conns []net.Conn
	// wake signals the run loop that incoming has new input.
	wake   chan struct{}
	quit   chan struct{}
	ending sync.WaitGroup

	// waiting has a result channel for each uncommitted proposal. Proposals commit in this order, because only one
	// member has clients. Only the run goroutine may access this field and the next five.
	waiting []chan error
	// term is the term in which the uncommitted proposals were made.
	term   uint64
	kept   uint64 // the index at which the in-memory log was last compacted
	reads  etcdReads
	voters *raftpb.ConfState
	// changeApplied is closed when the next change of the members is applied. It is nil unless a caller waits for that.
	changeApplied chan struct{}

	leading atomic.Bool
	saved   atomic.Uint64
}

type etcdInbox struct {
	messages  []*raftpb.Message
	proposals []etcdProposal
	readers   []chan error
	calls     []func()
}

type etcdProposal struct {
	command []byte
	done    chan error
}

// etcdPeer is the sending side of the link to another member.
type etcdPeer struct {
	addr string
	// out is nil while there is no connection.
	out *bufio.Writer
	// nextDial is the earliest time for another attempt to connect.
	nextDial time.Time
}

// These are the settings of etcd's server, which keeps 5000 entries in memory for slow followers. Only -recovery
// installs snapshots, so a leader also keeps all entries that a follower still needs.
const (
	etcdTick      = 100 * time.Millisecond
	etcdElection  = 10
	etcdMessage   = 1 << 20
	etcdInFlight  = 512
	etcdKeep      = 5000
	etcdRedial    = 100 * time.Millisecond
	etcdBootstrap = 1 // index and term that all members start from
)

func etcdID(id string) uint64 { return uint64(control.MemberNumber(id) + 1) }

func (s *etcd) listen(id, dir string) (addr string, err error) {
	s.id, s.dir = etcdID(id), dir
	s.wake, s.quit = make(chan struct{}, 1), make(chan struct{})
	if s.listener, err = net.Listen("tcp", s.addr); err != nil {
		return "", err
	}
	s.ending.Go(s.accept)
	return s.listener.Addr().String(), nil
}

func (s *etcd) prepare(r control.Request) {
	if r.Op == control.OpStart {
		s.electionTicks = cmp.Or(int(r.ElectionTimeout/etcdTick), etcdElection)
	}
}

func (s *etcd) start(peers []control.Peer) (err error) {
	s.peers, s.voters = map[uint64]*etcdPeer{}, &raftpb.ConfState{}
	for _, p := range peers {
		s.peers[etcdID(p.ID)] = &etcdPeer{addr: p.Addr}
		s.voters.Voters = append(s.voters.Voters, etcdID(p.ID))
	}
	first := &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{
		Index: new(uint64(etcdBootstrap)), Term: new(uint64(etcdBootstrap)), ConfState: s.voters,
	}}
	s.memory, s.kept = eraft.NewMemoryStorage(), etcdBootstrap
	dir := filepath.Join(s.dir, "log")
	restarts := wal.Exist(dir)
	if restarts {
		err = s.reopenLog(dir, first)
	} else {
		err = s.createLog(dir, first)
	}
	if err != nil {
		return err
	}
	s.raft, err = eraft.NewRawNode(&eraft.Config{
		ID: s.id, ElectionTick: s.electionTicks, HeartbeatTick: 1, Storage: s.memory,
		MaxSizePerMsg: etcdMessage, MaxInflightMsgs: etcdInFlight, CheckQuorum: true, PreVote: true,
		Logger: &eraft.DefaultLogger{Logger: log.New(io.Discard, "", 0)},
	})
	if err != nil {
		return err
	}
	if restarts {
		// etcd's server also shortens its first election timeout.
		for range s.electionTicks - 2 {
			s.raft.Tick()
		}
	} else if s.id == 1 {
		err = s.raft.Campaign()
	}
	if err == nil {
		s.ending.Go(s.run)
	}
	return err
}

// createLog creates an empty log. The log of an initial member begins with the snapshot first.
func (s *etcd) createLog(dir string, first *raftpb.Snapshot) (err error) {
	if s.log, err = wal.Create(zap.NewNop(), dir, nil); err != nil {
		return err
	}
	if !slices.Contains(s.voters.Voters, s.id) {
		return nil
	}
	return errors.Join(s.memory.ApplySnapshot(first), s.log.SaveSnapshot(walRecord(first)))
}

func (s *etcd) leads() bool   { return s.leading.Load() }
func (s *etcd) syncs() uint64 { return s.saved.Load() }

var etcdCalls = sync.Pool{New: func() any { return make(chan error, 1) }}

func (s *etcd) apply(cmd []byte) error {
	if len(cmd) == 0 {
		return errors.New("etcd's raft does not tell an empty command from its own entries")
	}
	done := etcdCalls.Get().(chan error)
	defer etcdCalls.Put(done)
	s.enqueue(func(in *etcdInbox) { in.proposals = append(in.proposals, etcdProposal{cmd, done}) })
	return <-done
}

func (s *etcd) enqueue(add func(*etcdInbox)) {
	s.mu.Lock()
	add(&s.incoming)
	s.mu.Unlock()
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// accept takes the connections of the other members.
func (s *etcd) accept() {
	for {
		conn, err := s.listener.Accept()
		if err != nil {
			return
		}
		s.closeAtStop(conn)
		s.ending.Go(func() { s.receive(conn) })
	}
}

func (s *etcd) closeAtStop(conn net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.conns = append(s.conns, conn)
}

func (s *etcd) receive(conn net.Conn) {
	in := bufio.NewReaderSize(conn, 64<<10)
	for {
		m := &raftpb.Message{}
		if err := (protodelim.UnmarshalOptions{MaxSize: -1}).UnmarshalFrom(in, m); err != nil {
			return
		}
		if m.GetType() == raftpb.MsgSnap {
			if err := s.receiveSnapshot(m, in, conn); err != nil {
				s.fatal(fmt.Errorf("etcd: receive a snapshot: %w", err))
			}
		}
		s.enqueue(func(in *etcdInbox) { in.messages = append(in.messages, m) })
	}
}

// run is the member's event loop. No other goroutine uses the RawNode, writes to the log or sends to other members.
func (s *etcd) run() {
	ticks := time.NewTicker(etcdTick)
	defer ticks.Stop()
	for {
		select {
		case <-ticks.C:
			s.raft.Tick()
		case <-s.wake:
			s.step()
		case <-s.quit:
			return
		}
		if err := s.drain(); err != nil {
			s.fatal(fmt.Errorf("etcd: %w", err)) // etcd's server also exits here
		}
	}
}

// step passes the queued messages, proposals and reads to raft.
func (s *etcd) step() {
	s.mu.Lock()
	in := s.incoming
	s.incoming = etcdInbox{}
	s.mu.Unlock()
	for _, m := range in.messages {
		_ = s.raft.Step(m) // fails for a message that is too old
	}
	for _, p := range in.proposals {
		if err := s.raft.Propose(p.command); err != nil {
			p.done <- err
			continue
		}
		s.waiting = append(s.waiting, p.done)
	}
	for _, call := range in.calls {
		call()
	}
	s.reads.next = append(s.reads.next, in.readers...)
	s.reads.advance(s.raft, nil)
}

// drain handles all pending Ready values. A leader sends its messages before it writes, so that it writes in parallel
// with the followers. A follower responds after it has written.
func (s *etcd) drain() error {
	for s.raft.HasReady() {
		ready := s.raft.Ready()
		if ready.SoftState != nil || ready.HardState != nil {
			s.follow()
		}
		leads := s.leading.Load()
		if leads {
			s.send(ready.Messages)
		}
		if !eraft.IsEmptySnap(ready.Snapshot) {
			if err := s.installSnapshot(ready.Snapshot); err != nil {
				return err
			}
		}
		for _, e := range ready.CommittedEntries {
			if err := s.commit(e); err != nil {
				return err
			}
		}
		if ready.MustSync {
			s.saved.Add(1)
		}
		err := errors.Join(s.log.Save(ready.HardState, ready.Entries), s.memory.Append(ready.Entries))
		if err != nil {
			return err
		}
		if !leads {
			s.send(ready.Messages)
		}
		s.raft.Advance(ready)
		s.reads.advance(s.raft, ready.ReadStates)
		if err := s.compact(); err != nil {
			return err
		}
	}
	return nil
}

// follow records whether this member leads. If the term has changed or the leader is lost, it fails the pending reads
// and proposals. The outcome of those proposals is unknown.
func (s *etcd) follow() {
	now := s.raft.BasicStatus()
	s.leading.Store(now.RaftState == eraft.StateLeader)
	if now.GetTerm() != s.term || now.Lead == eraft.None {
		s.reads.answer(ErrNotLeader)
		for _, done := range s.waiting {
			done <- ErrNotLeader
		}
		s.waiting, s.term = nil, now.GetTerm()
	}
}

func (s *etcd) commit(e *raftpb.Entry) error {
	if e.GetType() == raftpb.EntryConfChange {
		return s.applyChange(e)
	}
	if len(e.Data) == 0 {
		// Skip the no-op entry that a new leader appends.
		return nil
	}
	s.add(e.Data)
	if e.GetTerm() == s.term && len(s.waiting) > 0 {
		s.waiting[0] <- nil
		s.waiting = s.waiting[1:]
	}
	return nil
}

func (s *etcd) send(messages []*raftpb.Message) {
	for _, m := range messages {
		p := s.peers[m.GetTo()]
		if m.GetType() == raftpb.MsgSnap {
			s.sendSnapshot(m)
		} else if s.connect(p) {
			_, _ = protodelim.MarshalTo(p.out, m) // Flush reports the error
		} else {
			s.raft.ReportUnreachable(m.GetTo())
		}
	}
	for id, p := range s.peers {
		if p.out != nil && p.out.Flush() != nil {
			p.out = nil
			s.raft.ReportUnreachable(id)
		}
	}
}

// connect dials the peer if necessary, and reports whether there is a connection.
func (s *etcd) connect(p *etcdPeer) bool {
	if p.out != nil || time.Now().Before(p.nextDial) {
		return p.out != nil
	}
	p.nextDial = time.Now().Add(etcdRedial)
	conn, err := net.Dial("tcp", p.addr)
	if err != nil {
		return false
	}
	s.closeAtStop(conn)
	p.out = bufio.NewWriterSize(conn, 64<<10)
	return true
}

// compact frees the memory of entries that every member has. With -recovery, only a snapshot does that, because a
// new member needs all entries after the snapshot.
func (s *etcd) compact() error {
	applied := s.raft.BasicStatus().Applied
	if s.recovery || applied < s.kept+2*etcdKeep {
		return nil
	}
	to := applied - etcdKeep
	if s.leading.Load() {
		s.raft.WithProgress(func(_ uint64, _ eraft.ProgressType, p tracker.Progress) {
			to = min(to, p.Match)
		})
	}
	if to <= s.kept {
		return nil
	}
	s.kept = to
	return s.memory.Compact(to)
}

func (s *etcd) stop() error {
	close(s.quit)
	err := s.listener.Close()
	s.mu.Lock()
	conns := slices.Clone(s.conns)
	s.mu.Unlock()
	for _, c := range conns {
		err = errors.Join(err, c.Close())
	}
	s.ending.Wait()
	if s.log != nil {
		err = errors.Join(err, s.log.Close())
	}
	return err
}
