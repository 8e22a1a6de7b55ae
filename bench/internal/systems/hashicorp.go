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
	bolt      bool
	id, dir   string
	transport *hraft.NetworkTransport
	log       hashicorpLog
	raft      *hraft.Raft
	machine
}

type hashicorpStore interface {
	hraft.LogStore
	hraft.StableStore
	io.Closer
}

// hashicorpLog counts the calls of StoreLogs.
type hashicorpLog struct {
	hashicorpStore
	stored atomic.Uint64
}

// StoreLogs implements hraft.LogStore.
func (l *hashicorpLog) StoreLogs(logs []*hraft.Log) error {
	l.stored.Add(1)
	return l.hashicorpStore.StoreLogs(logs)
}

// IsMonotonic implements hraft.MonotonicLogStore, as raft-wal does.
func (l *hashicorpLog) IsMonotonic() bool {
	store, ok := l.hashicorpStore.(hraft.MonotonicLogStore)
	return ok && store.IsMonotonic()
}

var hashicorpLogger = hclog.New(&hclog.LoggerOptions{Level: hclog.Error, Output: os.Stderr})

func (s *hashicorp) listen(id, dir string) (addr string, err error) {
	s.id, s.dir = id, dir
	s.transport, err = hraft.NewTCPTransportWithLogger("127.0.0.1:0", nil, testbed.Members, 10*time.Second,
		hashicorpLogger)
	if err != nil {
		return "", err
	}
	return string(s.transport.LocalAddr()), nil
}

func (s *hashicorp) start(peers []control.Peer) (err error) {
	dir := filepath.Join(s.dir, "log")
	if err := os.Mkdir(dir, 0o755); err != nil {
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
	if peers[0].ID == s.id {
		var servers []hraft.Server
		for _, p := range peers {
			servers = append(servers,
				hraft.Server{ID: hraft.ServerID(p.ID), Address: hraft.ServerAddress(p.Addr)})
		}
		err := hraft.BootstrapCluster(config, cached, &s.log, hraft.NewInmemSnapshotStore(),
			s.transport, hraft.Configuration{Servers: servers})
		if err != nil {
			return err
		}
	}
	s.raft, err = hraft.NewRaft(config, hashicorpMachine{machine: &s.machine}, cached, &s.log,
		hraft.NewInmemSnapshotStore(), s.transport)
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

func (s *hashicorp) stop() error {
	if s.raft == nil {
		return s.transport.Close()
	}
	return errors.Join(s.raft.Shutdown().Error(), s.transport.Close(), s.log.Close())
}

// hashicorpMachine adapts machine to hashicorp/raft's interface.
type hashicorpMachine struct {
	// The embedded interface is nil. It only supplies Snapshot and Restore, which are never called in this benchmark.
	hraft.FSM
	*machine
}

// Apply implements hraft.FSM.
func (m hashicorpMachine) Apply(l *hraft.Log) any {
	m.add(l.Data)
	return nil
}
