package systems

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"time"

	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	eraft "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/encoding/protodelim"
	"google.golang.org/protobuf/proto"

	"github.com/jraft-go/jraft/bench/internal/control"
)

// etcd's raft leaves restarts and the data of snapshots to its users, so this file is the benchmark's own design. As in
// etcd's server, a snapshot's data bypasses raft: it follows the message on a connection of its own, and is synced
// before raft sees that message. The data has no checksum.

// reopenLog loads the whole log into memory. It can't restart a member that has a snapshot, which no benchmark does.
func (s *etcd) reopenLog(dir string, first *raftpb.Snapshot) error {
	state, entries, err := s.readLog(dir, first)
	if errors.Is(err, io.ErrUnexpectedEOF) && wal.Repair(zap.NewNop(), dir) {
		// The process was killed in the middle of a record.
		state, entries, err = s.readLog(dir, first)
	}
	if err != nil {
		return err
	}
	return errors.Join(s.memory.ApplySnapshot(first), s.memory.SetHardState(state), s.memory.Append(entries))
}

func (s *etcd) readLog(dir string, first *raftpb.Snapshot) (state *raftpb.HardState, entries []*raftpb.Entry, err error) {
	if s.log, err = wal.Open(zap.NewNop(), dir, walRecord(first)); err != nil {
		return nil, nil, err
	}
	if _, state, entries, err = s.log.ReadAll(); err != nil {
		return nil, nil, errors.Join(err, s.log.Close())
	}
	return state, entries, nil
}

func walRecord(snapshot *raftpb.Snapshot) *walpb.Snapshot {
	meta := snapshot.Metadata
	return &walpb.Snapshot{Index: meta.Index, Term: meta.Term, ConfState: meta.ConfState}
}

// inLoop runs f in the event loop, and waits for its result.
func (s *etcd) inLoop(f func() error) error {
	done := make(chan error, 1)
	s.enqueue(func(in *etcdInbox) { in.calls = append(in.calls, func() { done <- f() }) })
	select {
	case err := <-done:
		return err
	case <-s.quit:
		return errors.New("the member has stopped")
	}
}

func (s *etcd) snapshotPath(index uint64) string {
	return filepath.Join(s.dir, fmt.Sprintf("%016x.snap", index))
}

// snapshot writes the state while the event loop goes on. Then it compacts the log, and removes the previous snapshot.
func (s *etcd) snapshot() error {
	var state machineState
	var voters *raftpb.ConfState
	var index, previous uint64
	err := s.inLoop(func() error {
		old, err := s.memory.Snapshot()
		state, voters = s.capture(), s.voters
		index, previous = s.raft.BasicStatus().Applied, old.GetMetadata().GetIndex()
		return err
	})
	if err != nil {
		return err
	}
	if err := writeDurably(s.snapshotPath(index), state.save); err != nil {
		return err
	}
	err = s.inLoop(func() error {
		snapshot, err := s.memory.CreateSnapshot(index, voters, nil)
		if err != nil {
			return err
		}
		return errors.Join(s.log.SaveSnapshot(walRecord(snapshot)), s.memory.Compact(index-TrailingEntries))
	})
	if err != nil || previous == etcdBootstrap {
		return err
	}
	return os.Remove(s.snapshotPath(previous))
}

// writeDurably creates a file under a temporary name, syncs it, renames it, and syncs its directory.
func writeDurably(path string, write func(io.Writer) error) error {
	f, err := os.CreateTemp(filepath.Dir(path), "tmp")
	if err != nil {
		return err
	}
	if err := errors.Join(write(f), f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), path); err != nil {
		return err
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// sendSnapshot starts the transfer that a MsgSnap asks for.
func (s *etcd) sendSnapshot(m *raftpb.Message) {
	// raft ignores a snapshot that does not list its receiver, who may have been added later. etcd's server also sends
	// the current members.
	m = proto.CloneOf(m)
	m.Snapshot.Metadata.ConfState = s.voters
	addr := s.peers[m.GetTo()].addr
	s.ending.Go(func() {
		status := eraft.SnapshotFinish
		if err := s.streamSnapshot(addr, m); err != nil {
			status = eraft.SnapshotFailure
		}
		_ = s.inLoop(func() error { s.raft.ReportSnapshot(m.GetTo(), status); return nil })
	})
}

// streamSnapshot sends the message and the snapshot's file, and waits until the receiver has stored the file.
func (s *etcd) streamSnapshot(addr string, m *raftpb.Message) error {
	f, err := os.Open(s.snapshotPath(m.Snapshot.Metadata.GetIndex()))
	if err != nil {
		return err
	}
	defer f.Close()
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	if _, err := protodelim.MarshalTo(conn, m); err != nil {
		return err
	}
	// On Linux, io.Copy uses sendfile here, and splice in the receiver.
	if _, err := io.Copy(conn, f); err != nil {
		return err
	}
	if err := conn.(*net.TCPConn).CloseWrite(); err != nil {
		return err
	}
	_, err = io.ReadFull(conn, make([]byte, 1))
	return err
}

// receiveSnapshot stores the data that follows a MsgSnap, and confirms it. If the sender was cut off, restoring the
// snapshot fails, which ends the benchmark.
func (s *etcd) receiveSnapshot(m *raftpb.Message, data io.Reader, sender io.Writer) error {
	err := writeDurably(s.snapshotPath(m.Snapshot.Metadata.GetIndex()), func(f io.Writer) error {
		_, err := io.Copy(f, data)
		return err
	})
	if err == nil {
		_, err = sender.Write([]byte{0})
	}
	return err
}

// installSnapshot records a received snapshot in the log, and restores the state from its file.
func (s *etcd) installSnapshot(snapshot *raftpb.Snapshot) error {
	if err := errors.Join(s.log.SaveSnapshot(walRecord(snapshot)), s.memory.ApplySnapshot(snapshot)); err != nil {
		return err
	}
	s.voters = snapshot.Metadata.ConfState
	f, err := os.Open(s.snapshotPath(snapshot.Metadata.GetIndex()))
	if err != nil {
		return err
	}
	defer f.Close()
	return s.restore(f)
}

func (s *etcd) addVoter(p control.Peer) error {
	return s.changeVoters(&raftpb.ConfChange{
		Type: raftpb.ConfChangeAddNode.Enum(), NodeId: new(etcdID(p.ID)), Context: []byte(p.Addr),
	})
}

func (s *etcd) removeVoter(id string) error {
	return s.changeVoters(&raftpb.ConfChange{Type: raftpb.ConfChangeRemoveNode.Enum(), NodeId: new(etcdID(id))})
}

func (s *etcd) changeVoters(change *raftpb.ConfChange) error {
	applied := make(chan struct{})
	err := s.inLoop(func() error {
		s.changeApplied = applied
		return s.raft.ProposeConfChange(change)
	})
	if err != nil {
		return err
	}
	select {
	case <-applied:
		return nil
	case <-time.After(recoveryTimeout):
		return fmt.Errorf("a change of the members was not applied within %v", recoveryTimeout)
	}
}

// applyChange applies a committed change of the members.
func (s *etcd) applyChange(e *raftpb.Entry) error {
	change := &raftpb.ConfChange{}
	if err := proto.Unmarshal(e.Data, change); err != nil {
		return err
	}
	if change.GetType() == raftpb.ConfChangeAddNode {
		s.peers[change.GetNodeId()] = &etcdPeer{addr: string(change.Context)}
	}
	s.voters = s.raft.ApplyConfChange(change)
	if s.changeApplied != nil {
		close(s.changeApplied)
		s.changeApplied = nil
	}
	return nil
}
