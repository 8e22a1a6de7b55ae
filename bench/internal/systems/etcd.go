package systems

import (
	"bufio"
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
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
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
	dir      string
	listener net.Listener
	id       uint64
	raft     *eraft.RawNode
	memory   *eraft.MemoryStorage
	log      *wal.WAL
	conns    map[uint64]*etcdConn
	machine

	mu       sync.Mutex
	incoming etcdInbox
	accepted []net.Conn
	// wake signals the run loop that incoming has new input.
	wake   chan struct{}
	quit   chan struct{}
	ending sync.WaitGroup

	// waiting has a result channel for each uncommitted proposal. Proposals commit in this order, because only one
	// member has clients. Only the run goroutine may access this field and the next three.
	waiting []chan error
	// term is the term in which the uncommitted proposals were made.
	term  uint64
	kept  uint64 // the index at which the in-memory log was last compacted
	reads etcdReads

	leading atomic.Bool
	saved   atomic.Uint64
}

type etcdInbox struct {
	messages  []*raftpb.Message
	proposals []etcdProposal
	readers   []chan error
}

type etcdProposal struct {
	command []byte
	done    chan error
}

type etcdConn struct {
	net.Conn
	out *bufio.Writer
}

// These are the settings of etcd's server, which keeps 5000 entries in memory for slow followers. This benchmark
// installs no snapshots, so a leader also keeps all entries that a follower still needs.
const (
	etcdTick      = 100 * time.Millisecond
	etcdElection  = 10
	etcdMessage   = 1 << 20
	etcdInFlight  = 512
	etcdKeep      = 5000
	etcdBootstrap = 1 // index and term that all members start from
)

func (s *etcd) listen(id, dir string) (addr string, err error) {
	s.id, s.dir = uint64(control.MemberNumber(id)+1), dir
	s.wake, s.quit = make(chan struct{}, 1), make(chan struct{})
	if s.listener, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
		return "", err
	}
	s.ending.Go(s.accept)
	return s.listener.Addr().String(), nil
}

func (s *etcd) start(peers []control.Peer) (err error) {
	s.conns = map[uint64]*etcdConn{}
	first := &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{
		Index: new(uint64(etcdBootstrap)), Term: new(uint64(etcdBootstrap)),
		ConfState: &raftpb.ConfState{}}}
	for i, p := range peers {
		id := uint64(i + 1)
		first.Metadata.ConfState.Voters = append(first.Metadata.ConfState.Voters, id)
		if id == s.id {
			continue
		}
		conn, err := net.Dial("tcp", p.Addr)
		if err != nil {
			return err
		}
		s.conns[id] = &etcdConn{conn, bufio.NewWriterSize(conn, 64<<10)}
	}
	if s.log, err = wal.Create(zap.NewNop(), filepath.Join(s.dir, "log"), nil); err != nil {
		return err
	}
	s.memory, s.kept = eraft.NewMemoryStorage(), etcdBootstrap
	err = errors.Join(s.memory.ApplySnapshot(first), s.log.SaveSnapshot(&walpb.Snapshot{
		Index: first.Metadata.Index, Term: first.Metadata.Term, ConfState: first.Metadata.ConfState}))
	if err != nil {
		return err
	}
	s.raft, err = eraft.NewRawNode(&eraft.Config{
		ID: s.id, ElectionTick: etcdElection, HeartbeatTick: 1, Storage: s.memory,
		MaxSizePerMsg: etcdMessage, MaxInflightMsgs: etcdInFlight, CheckQuorum: true, PreVote: true,
		Logger: &eraft.DefaultLogger{Logger: log.New(io.Discard, "", 0)},
	})
	if err == nil && s.id == 1 {
		err = s.raft.Campaign()
	}
	if err == nil {
		s.ending.Go(s.run)
	}
	return err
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
		s.mu.Lock()
		s.accepted = append(s.accepted, conn)
		s.mu.Unlock()
		s.ending.Go(func() { s.receive(conn) })
	}
}

func (s *etcd) receive(conn net.Conn) {
	in := bufio.NewReaderSize(conn, 64<<10)
	for {
		m := &raftpb.Message{}
		if err := (protodelim.UnmarshalOptions{MaxSize: -1}).UnmarshalFrom(in, m); err != nil {
			return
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
		for _, e := range ready.CommittedEntries {
			s.commit(e)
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

func (s *etcd) commit(e *raftpb.Entry) {
	if len(e.Data) == 0 {
		// Skip the no-op entry that a new leader appends.
		return
	}
	s.add(e.Data)
	if e.GetTerm() == s.term && len(s.waiting) > 0 {
		s.waiting[0] <- nil
		s.waiting = s.waiting[1:]
	}
}

func (s *etcd) send(messages []*raftpb.Message) {
	for _, m := range messages {
		// Ignore errors: a broken connection looks like lost messages to the peer.
		_, _ = protodelim.MarshalTo(s.conns[m.GetTo()].out, m)
	}
	for _, c := range s.conns {
		_ = c.out.Flush()
	}
}

// compact frees the memory of entries that every member has.
func (s *etcd) compact() error {
	applied := s.raft.BasicStatus().Applied
	if applied < s.kept+2*etcdKeep {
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
	conns := slices.Clone(s.accepted)
	s.mu.Unlock()
	for _, c := range s.conns {
		conns = append(conns, c.Conn)
	}
	for _, c := range conns {
		err = errors.Join(err, c.Close())
	}
	s.ending.Wait()
	if s.log != nil {
		err = errors.Join(err, s.log.Close())
	}
	return err
}
