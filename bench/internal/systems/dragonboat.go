package systems

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/lni/dragonboat/v4"
	dclient "github.com/lni/dragonboat/v4/client"
	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/logger"
	"github.com/lni/dragonboat/v4/plugin/tan"
	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"
	"github.com/lni/dragonboat/v4/statemachine"

	"github.com/jraft-go/jraft/bench/internal/control"
)

// dragonboats is a Raft member that runs github.com/lni/dragonboat. It uses that library's TCP transport and its faster
// log store, "tan".
type dragonboats struct {
	recovery bool
	addr     string
	config   config.NodeHostConfig
	host     *dragonboat.NodeHost
	session  *dclient.Session
	// sessions has the registered sessions of asynchronous writes.
	sessions []*dclient.Session
	replica  uint64
	log      tanCounter
	// electionTimeout is zero for the usual timeout.
	electionTimeout time.Duration
	machine
}

const (
	dragonboatShard   = 1
	dragonboatTimeout = 10 * time.Second
)

func (s *dragonboats) listen(id, dir string) (string, error) {
	return s.configure(id, dir, config.ExpertConfig{
		LogDBFactory: &s.log, LogDB: config.GetTinyMemLogDBConfig(),
	})
}

func (s *dragonboats) configure(id, dir string, expert config.ExpertConfig) (string, error) {
	for _, name := range []string{
		"config", "dragonboat", "logdb", "raft", "raftpb", "rsm", "settings", "tan",
	} {
		logger.GetLogger(name).SetLevel(logger.ERROR)
	}
	// Silence the transport, which would log errors when the other members stop first.
	logger.GetLogger("transport").SetLevel(logger.CRITICAL)
	// Find a free port first, because dragonboat needs its address before it listens.
	free, err := net.Listen("tcp", cmp.Or(s.addr, AnyPort))
	if err != nil {
		return "", err
	}
	s.replica = dragonboatID(id)
	s.config = config.NodeHostConfig{NodeHostDir: dir, ListenAddress: free.Addr().String(), RTTMillisecond: 20, Expert: expert}
	return s.config.ListenAddress, free.Close()
}

func dragonboatID(id string) uint64 { return uint64(control.MemberNumber(id) + 1) }

// open starts the host. The address at which its peers reach it may be that of a proxy.
func (s *dragonboats) open(addr string) (err error) {
	s.config.RaftAddress = addr
	s.host, err = dragonboat.NewNodeHost(s.config)
	return err
}

func (s *dragonboats) start(peers []control.Peer) error {
	if s.recovery {
		return s.startRecoverable(peers)
	}
	if err := s.open(peers[s.replica-1].Addr); err != nil {
		return err
	}
	s.session = s.host.GetNoOPSession(dragonboatShard)
	return s.startShard(dragonboatShard, peers, &s.machine, false)
}

func (s *dragonboats) startShard(shard uint64, peers []control.Peer, m *machine, quiesce bool) error {
	c := s.shardConfig(shard)
	c.Quiesce = quiesce
	return s.host.StartReplica(dragonboatTargets(peers), false,
		func(_, _ uint64) statemachine.IStateMachine { return dragonboatMachine{machine: m} }, c)
}

func (s *dragonboats) shardConfig(shard uint64) config.Config {
	return config.Config{ReplicaID: s.replica, ShardID: shard, CheckQuorum: true, ElectionRTT: 50, HeartbeatRTT: 5}
}

func dragonboatTargets(peers []control.Peer) map[uint64]dragonboat.Target {
	all := map[uint64]dragonboat.Target{}
	for _, p := range peers {
		all[dragonboatID(p.ID)] = p.Addr
	}
	return all
}

func (s *dragonboats) leads() bool {
	leader, _, known, err := s.host.GetLeaderID(dragonboatShard)
	return err == nil && known && leader == s.replica
}

func (s *dragonboats) apply(cmd []byte) error {
	return completed(s.host.Propose(s.session, cmd, dragonboatTimeout))
}

func (s *dragonboats) read() error {
	return completed(s.host.ReadIndex(dragonboatShard, dragonboatTimeout))
}

// completed waits for the outcome of a request.
func completed(request *dragonboat.RequestState, err error) error {
	if err != nil {
		return err
	}
	defer request.Release()
	if result := <-request.ResultC(); !result.Completed() {
		return fmt.Errorf("dragonboat did not complete a request: %+v", result)
	}
	return nil
}

func (s *dragonboats) syncs() uint64 { return s.log.saved.Load() }

func (s *dragonboats) stop() error {
	if s.host != nil {
		s.host.Close()
	}
	return nil
}

// dragonboatMachine adapts machine to dragonboat's interface.
type dragonboatMachine struct {
	// The embedded interface is nil. It only supplies the methods that this adapter never needs, such as those for
	// snapshots.
	statemachine.IStateMachine
	*machine
}

// Update implements statemachine.IStateMachine.
func (m dragonboatMachine) Update(e statemachine.Entry) (statemachine.Result, error) {
	m.add(e.Cmd)
	return statemachine.Result{}, nil
}

// Close implements statemachine.IStateMachine.
func (m dragonboatMachine) Close() error { return nil }

// tanCounter opens dragonboat's log store tan, and counts its syncs: each save with entries syncs one file.
type tanCounter struct{ saved atomic.Uint64 }

// Name implements config.LogDBFactory.
func (c *tanCounter) Name() string { return tan.Factory.Name() }

// Create implements config.LogDBFactory.
func (c *tanCounter) Create(
	host config.NodeHostConfig, note config.LogDBCallback, dirs, fast []string,
) (raftio.ILogDB, error) {
	log, err := tan.Factory.Create(host, note, dirs, fast)
	return countedTan{log, &c.saved}, err
}

type countedTan struct {
	raftio.ILogDB
	saved *atomic.Uint64
}

// SaveRaftState implements raftio.ILogDB.
func (c countedTan) SaveRaftState(updates []raftpb.Update, worker uint64) error {
	if slices.ContainsFunc(updates, func(u raftpb.Update) bool { return len(u.EntriesToSave) > 0 }) {
		c.saved.Add(1)
	}
	return c.ILogDB.SaveRaftState(updates, worker)
}
