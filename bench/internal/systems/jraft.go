package systems

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"reflect"
	"time"

	"github.com/jraft-go/jraft/bench/internal/control"
	"github.com/jraft-go/jraft/bench/internal/testbed"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/logmanager/boltlog"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// jraft is this library with its defaults, so it takes snapshots and compacts its log.
type jraft struct {
	wire           wire
	id             raft.PeerID
	addr, dir      string
	recovery       bool
	leases         bool
	followerCommit bool
	transport      transport.Transport
	node           *node.Node
	machine

	// limit is the member's node.SnapshotPolicy.BytesPerSecond.
	limit int64
	// bolt selects a bbolt log, which store then is.
	bolt  bool
	store *boltlog.Store
}

const benchCluster = testbed.Cluster

func (s *jraft) listen(id, dir string) (addr string, err error) {
	s.id, s.dir = raft.PeerID(id), dir
	if s.recovery {
		// Log only errors. Members are killed on purpose, so warnings are expected.
		slog.SetLogLoggerLevel(slog.LevelError)
	}
	if s.transport, err = s.wire.listen(s.addr, id); err != nil {
		return "", err
	}
	return s.transport.Addr(), nil
}

func (s *jraft) prepare(r control.Request) {
	s.leases, s.followerCommit = s.leases || r.Leases, s.followerCommit || r.FollowerCommit
	if r.Op == control.OpStart {
		s.limit = r.Bytes
	}
}

func (s *jraft) start(peers []control.Peer) (err error) {
	o := node.Options{
		ID: s.id, Cluster: benchCluster, Dir: s.dir, Peers: voters(peers),
		StateMachine: jraftMachine{&s.machine}, Transport: s.transport, LeaseReads: s.leases,
	}
	if s.recovery {
		o.Snapshot = node.SnapshotPolicy{Bytes: -1, Keep: 1, TrailingEntries: TrailingEntries, BytesPerSecond: s.limit}
	}
	if s.followerCommit {
		// This file is also built with releases that lack the field.
		reflect.ValueOf(&o).Elem().FieldByName("FollowerCommit").SetBool(true)
	}
	if s.bolt {
		s.store, err = boltlog.Open(filepath.Join(s.dir, "log.db"), boltlog.Options{Cluster: benchCluster, Peer: s.id})
		if err != nil {
			return err
		}
		o.Store = s.store
	}
	s.node, err = node.Start(o)
	return err
}

func voters(peers []control.Peer) (all []raft.Peer) {
	for _, p := range peers {
		all = append(all, raft.Peer{ID: raft.PeerID(p.ID), Addr: p.Addr})
	}
	return all
}

func (s *jraft) leads() bool   { return s.node.Status().Role == node.Leader }
func (s *jraft) syncs() uint64 { return s.node.Metrics().Sync.Count * syncsPerWrite(s.bolt) }

// apply retries a command that is refused with raft.ErrBusy, as real clients do. Large commands meet that error when the
// leader's disk falls behind those of the followers.
func (s *jraft) apply(cmd []byte) error {
	for {
		if _, err := s.node.Apply(context.Background(), cmd); !errors.Is(err, raft.ErrBusy) {
			return err
		}
		<-time.After(pause)
	}
}

func (s *jraft) read() error {
	_, err := s.node.Read(context.Background())
	return err
}

func (s *jraft) readByLease() error {
	_, err := s.node.Read(context.Background(), node.Mode(node.Lease))
	return err
}

func (s *jraft) snapshot() error {
	ctx, cancel := context.WithTimeout(context.Background(), recoveryTimeout)
	defer cancel()
	_, err := s.node.Snapshot(ctx)
	return err
}

func (s *jraft) addVoter(p control.Peer) error {
	return s.changePeers(node.Add(raft.Peer{ID: raft.PeerID(p.ID), Addr: p.Addr}))
}

func (s *jraft) removeVoter(id string) error { return s.changePeers(node.Remove(raft.PeerID(id))) }

func (s *jraft) changePeers(change node.Change) error {
	ctx, cancel := context.WithTimeout(context.Background(), recoveryTimeout)
	defer cancel()
	_, err := s.node.ChangePeers(ctx, change)
	return err
}

func (s *jraft) stop() error {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if s.node != nil {
		if err := s.node.Stop(ctx); err != nil {
			return err
		}
	}
	if s.store != nil {
		return errors.Join(s.store.Close(), s.transport.Close())
	}
	return s.transport.Close()
}

// jraftMachine adapts machine to fsm.StateMachine.
type jraftMachine struct{ *machine }

// Apply implements fsm.StateMachine.
func (m jraftMachine) Apply(e raft.Entry) any {
	m.add(e.Data)
	return nil
}

// Snapshot implements fsm.StateMachine.
func (m jraftMachine) Snapshot() (fsm.Saver, error) { return jraftSaver{m.capture()}, nil }

// Restore implements fsm.StateMachine.
func (m jraftMachine) Restore(r fsm.SnapshotReader) error { return m.restore(r) }

// jraftSaver adapts machineState to fsm.Saver.
type jraftSaver struct{ machineState }

// Save implements fsm.Saver.
func (s jraftSaver) Save(_ context.Context, w fsm.SnapshotWriter) error { return s.save(w) }

// Release implements fsm.Saver.
func (jraftSaver) Release() {}
