package systems

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	hraft "github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	wal "github.com/hashicorp/raft-wal"

	"github.com/jraft-go/jraft/bench/internal/control"
	"github.com/jraft-go/jraft/bench/internal/testbed"
)

// hashicorp is github.com/hashicorp/raft with its own TCP transport, and with raft-wal or raft-boltdb.
type hashicorp struct {
	bolt          bool
	recovery      bool
	id, addr, dir string
	transport     *hraft.NetworkTransport
	log           hashicorpLog
	raft          *hraft.Raft
	machine
}

type hashicorpStore interface {
	hraft.LogStore
	hraft.StableStore
	io.Closer
}

// hashicorpLog counts the calls of StoreLogs, and hides compacted entries.
type hashicorpLog struct {
	hashicorpStore
	stored atomic.Uint64
	// first is the first index of the log after the latest DeleteRange.
	first atomic.Uint64
}

// StoreLogs implements hraft.LogStore.
func (l *hashicorpLog) StoreLogs(logs []*hraft.Log) error {
	l.stored.Add(1)
	return l.hashicorpStore.StoreLogs(logs)
}

// DeleteRange implements hraft.LogStore.
func (l *hashicorpLog) DeleteRange(from, to uint64) error {
	if err := l.hashicorpStore.DeleteRange(from, to); err != nil {
		return err
	}
	first, err := l.FirstIndex()
	l.first.Store(first)
	return err
}

// GetLog implements hraft.LogStore. raft-wal still returns the deleted entries of the segment that it appends to. With
// a short log, the leader would then send a new member those entries instead of the snapshot.
func (l *hashicorpLog) GetLog(index uint64, log *hraft.Log) error {
	if index < l.first.Load() {
		return hraft.ErrLogNotFound
	}
	return l.hashicorpStore.GetLog(index, log)
}

// IsMonotonic implements hraft.MonotonicLogStore, as raft-wal does.
func (l *hashicorpLog) IsMonotonic() bool {
	store, ok := l.hashicorpStore.(hraft.MonotonicLogStore)
	return ok && store.IsMonotonic()
}

var hashicorpLogger = hclog.New(&hclog.LoggerOptions{Level: hclog.Error, Output: os.Stderr})

func (s *hashicorp) listen(id, dir string) (addr string, err error) {
	s.id, s.dir = id, dir
	if s.recovery {
		// The library logs an error for each message to a member that was killed on purpose.
		hashicorpLogger.SetLevel(hclog.Off)
	}
	s.transport, err = hraft.NewTCPTransportWithLogger(s.addr, nil, testbed.Members, 10*time.Second,
		hashicorpLogger)
	if err != nil {
		return "", err
	}
	return string(s.transport.LocalAddr()), nil
}

func (s *hashicorp) start(peers []control.Peer) (err error) {
	dir := filepath.Join(s.dir, "log")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if s.bolt {
		s.log.hashicorpStore, err = raftboltdb.NewBoltStore(filepath.Join(dir, "raft.db"))
	} else {
		s.log.hashicorpStore, err = wal.Open(dir, wal.WithLogger(hashicorpLogger))
	}
	if err != nil {
		return err
	}
	cached, err := hraft.NewLogCache(hashicorpCache, &s.log)
	if err != nil {
		return err
	}
	config := hraft.DefaultConfig()
	config.LocalID, config.Logger = hraft.ServerID(s.id), hashicorpLogger
	config.BatchApplyCh, config.MaxAppendEntries = true, hashicorpBatch
	config.SnapshotThreshold = 1 << 62
	var snapshots hraft.SnapshotStore = hraft.NewInmemSnapshotStore()
	if s.recovery {
		config.TrailingLogs = TrailingEntries
		if snapshots, err = hraft.NewFileSnapshotStoreWithLogger(s.dir, 1, hashicorpLogger); err != nil {
			return err
		}
	}
	if peers[0].ID == s.id {
		var servers []hraft.Server
		for _, p := range peers {
			servers = append(servers,
				hraft.Server{ID: hraft.ServerID(p.ID), Address: hraft.ServerAddress(p.Addr)})
		}
		err := hraft.BootstrapCluster(config, cached, &s.log, snapshots, s.transport, hraft.Configuration{Servers: servers})
		// ErrCantBootstrap means that the member restarts.
		if err != nil && !errors.Is(err, hraft.ErrCantBootstrap) {
			return err
		}
	}
	s.raft, err = hraft.NewRaft(config, hashicorpMachine{&s.machine}, cached, &s.log, snapshots, s.transport)
	return err
}

const (
	hashicorpBatch = 1024 // the maximum that the library allows
	hashicorpCache = 4 * hashicorpBatch
)

func (s *hashicorp) leads() bool            { return s.raft.State() == hraft.Leader }
func (s *hashicorp) apply(cmd []byte) error { return s.raft.Apply(cmd, 0).Error() }
func (s *hashicorp) read() error            { return s.raft.VerifyLeader().Error() }
func (s *hashicorp) syncs() uint64          { return s.log.stored.Load() * syncsPerWrite(s.bolt) }

func (s *hashicorp) snapshot() error { return s.raft.Snapshot().Error() }

func (s *hashicorp) addVoter(p control.Peer) error {
	return s.raft.AddVoter(hraft.ServerID(p.ID), hraft.ServerAddress(p.Addr), 0, recoveryTimeout).Error()
}

func (s *hashicorp) removeVoter(id string) error {
	return s.raft.RemoveServer(hraft.ServerID(id), 0, recoveryTimeout).Error()
}

func (s *hashicorp) stop() error {
	if s.raft == nil {
		return s.transport.Close()
	}
	return errors.Join(s.raft.Shutdown().Error(), s.transport.Close(), s.log.Close())
}

// hashicorpMachine adapts machine to hashicorp/raft's interface.
type hashicorpMachine struct{ *machine }

// Apply implements hraft.FSM.
func (m hashicorpMachine) Apply(l *hraft.Log) any {
	m.add(l.Data)
	return nil
}

// Snapshot implements hraft.FSM.
func (m hashicorpMachine) Snapshot() (hraft.FSMSnapshot, error) {
	return hashicorpSnapshot{m.capture()}, nil
}

// Restore implements hraft.FSM. The library closes r.
func (m hashicorpMachine) Restore(r io.ReadCloser) error { return m.restore(r) }

// hashicorpSnapshot adapts machineState to hraft.FSMSnapshot.
type hashicorpSnapshot struct{ machineState }

// Persist implements hraft.FSMSnapshot.
func (s hashicorpSnapshot) Persist(sink hraft.SnapshotSink) error {
	if err := s.save(sink); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

// Release implements hraft.FSMSnapshot.
func (hashicorpSnapshot) Release() {}
