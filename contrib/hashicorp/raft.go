//go:build go1.27

package raft

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/node"
	jraft "github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
)

const (
	group                  = "default"
	defaultMaxCommandBytes = 64 << 20
	messageOverhead        = 2 << 20 // added to MaxCommandBytes, so that a message fits any command or snapshot chunk
)

// Options are the settings that [Config] has no field for. Use the same values on all members.
type Options struct {
	// Cluster names the cluster. Members refuse to talk to those of another one.
	Cluster string
	// MaxCommandBytes is the size of the largest command, including commands that are already in the log. The default
	// is 64 MiB.
	MaxCommandBytes int
}

// Raft is a running member, with the methods of the type of the same name in hashicorp/raft. They
// may be called concurrently.
//
// If the member fails, because its state machine panics or a store returns an error, the process ends with a panic.
// Programs written for hashicorp/raft have no other way to learn of the failure.
type Raft struct {
	// RestoreCommittedLogs reflects Config.RestoreCommittedLogs, which exists since hashicorp/raft 1.8.
	RestoreCommittedLogs bool

	options Options
	// givenLog is for the node and the transport, which protect themselves from a logger that blocks. log is for this
	// package's own lines.
	givenLog, log *slog.Logger
	machine       *machine
	logs          *logStore
	snapshots     *snapshotStore
	carrier       Transport // the transport that the program passed to NewRaft
	transport     transport.Transport
	// network is the NetworkTransport that carrier is, embeds or wraps. It is nil for other transports.
	network *NetworkTransport
	// tunnel packs jraft's messages into AppendEntries calls of the program's own Transport. It is nil if the program
	// uses a NetworkTransport directly.
	tunnel *tunnel
	// tap carries synthetic AppendEntries calls to a program that observes them by overriding
	// NetworkTransport.Consumer. It is nil for other programs.
	tap chan<- RPC

	mu     sync.Mutex // held while the node is replaced, tuned or stopped
	node   atomic.Pointer[node.Node]
	config atomic.Pointer[Config]
	pauses pauses
	// stretch multiplies the election timeout. It is normally 1, and is raised while the process is starved of CPU; see
	// watchPauses.
	stretch int

	// stalled has the progress at which AddVoter gave up on each server that is Staging. Only the holder of the token in
	// changing may use it.
	stalled map[jraft.PeerID]joinProgress
	// promotionDue is the time until which awaitPromotion waits. It is nil until AddVoter leaves a server in FSM.Restore.
	promotionDue atomic.Pointer[time.Time]
	// stuckAt is where the FSM was when awaitFSM last gave up on it. It is nil if that has never happened.
	stuckAt atomic.Pointer[fsmProgress]

	// movedLeader is the leader that was asked last, if that leader does not run at its address in the configuration.
	movedLeader atomic.Pointer[jraft.PeerID]
	// checkLeader wakes trackMovedLeader after each event of the node, and periodically.
	checkLeader chan struct{}

	held heldCommands
	// verifying is shared by the calls of VerifyLeader. It is nil before the first call.
	verifying atomic.Pointer[verifications]

	changing  chan struct{} // holds a token during a membership change
	reloaded  chan struct{}
	observers observers
	leaderCh  chan bool
	ledUntil  atomic.Pointer[time.Time]

	life    context.Context // canceled by Shutdown
	end     context.CancelFunc
	workers sync.WaitGroup
	stopped Future // nil before Shutdown
}

// NewRaft starts a member. The stores may be empty, or contain data written by hashicorp/raft or by this package. If
// NewRaft returns an error, it has not changed them. It logs a warning that lists the settings which this package
// ignores.
func NewRaft(conf *Config, fsm FSM, logs LogStore, stable StableStore, snaps SnapshotStore,
	trans Transport,
) (*Raft, error) {
	return NewRaftWithOptions(conf, fsm, logs, stable, snaps, trans, Options{})
}

// NewRaftWithOptions is [NewRaft] with settings that hashicorp/raft does not have.
func NewRaftWithOptions(conf *Config, fsm FSM, logs LogStore, stable StableStore,
	snaps SnapshotStore, trans Transport, o Options,
) (*Raft, error) {
	if err := checkConfig(conf); err != nil {
		return nil, err
	}
	o.MaxCommandBytes = cmp.Or(o.MaxCommandBytes, defaultMaxCommandBytes)
	r := &Raft{
		options: o, carrier: trans, leaderCh: make(chan bool, 1), stretch: 1,
		changing: make(chan struct{}, 1), reloaded: make(chan struct{}, 1), checkLeader: make(chan struct{}, 1),
		observers: observers{wake: make(chan struct{}, 1)},
	}
	r.givenLog, r.log = newLoggers(conf)
	r.config.Store(new(*conf))
	r.snapshots = &snapshotStore{store: snaps, stable: stable, trans: trans, owner: snapshot.Options{
		Cluster: o.Cluster, Group: group, Peer: jraft.PeerID(conf.LocalID), Logger: r.log,
	}}
	r.logs = &logStore{logs: logs, stable: stable, maxCommandBytes: o.MaxCommandBytes,
		snapshot: r.snapshots.current, appended: r.noteAppended, log: r.log}
	r.machine = &machine{fsm: fsm, maxBatch: conf.MaxAppendEntries, logs: r.logs,
		snapshots: r.snapshots, log: r.log, outside: r.outside, halt: make(chan struct{}), heartbeatTimeout: r.heartbeatTimeout}
	r.snapshots.state, r.snapshots.lastRestore = r.machine, &r.logs.lastRestore
	if err := r.trackCommits(); err != nil {
		return nil, err
	}
	repaired, err := r.machine.start(conf.NoSnapshotRestoreOnStart)
	if err == nil {
		err = r.snapshots.rewind(r.logs)
	}
	if err != nil {
		return nil, fmt.Errorf("raft: %w", err)
	}
	r.life, r.end = context.WithCancel(context.Background())
	if err = r.connect(); err == nil {
		err = r.startNode(repaired)
	}
	if err != nil {
		r.end()
		return nil, errors.Join(err, r.release())
	}
	r.warnOfUnused(nil)
	r.workers.Go(r.runObservers)
	r.workers.Go(r.runSnapshots)
	r.workers.Go(r.runStaging)
	r.workers.Go(r.answerJoinChecks)
	r.workers.Go(r.runMetrics)
	r.workers.Go(r.watchPauses)
	r.workers.Go(r.warnIfEmpty)
	if r.hasProvider() {
		r.workers.Go(r.trackMovedLeader)
	}
	return r, nil
}

func checkConfig(c *Config) error {
	switch err := ValidateConfig(c); {
	case err != nil:
		return err
	case c.ProtocolVersion != ProtocolVersionMax:
		return fmt.Errorf("raft: Config.ProtocolVersion is %d, need 3: upgrade the group with "+
			"hashicorp/raft first", c.ProtocolVersion)
	case c.PreVoteDisabled:
		return errors.New("raft: Config.PreVoteDisabled is set, but members always use pre-votes")
	}
	return jraft.PeerID(c.LocalID).Validate()
}

func (r *Raft) connect() error {
	maxBytes := r.options.MaxCommandBytes + messageOverhead
	network, wrapped := findNetwork(r.carrier)
	if network == nil && hidesNetwork(r.carrier) {
		return errHiddenNetwork
	} else if network == nil {
		r.tunnel = newTunnel(r.carrier, maxBytes)
		r.tunnel.listen()
		r.transport = r.tunnel
		return nil
	}
	direct, err := network.listen(maxBytes, r.givenLog)
	if err != nil {
		return err
	}
	r.transport, r.network = direct, network
	if wrapped {
		r.tunnel = newTunnel(r.carrier, maxBytes)
		r.transport = throughWrapper{direct, r.tunnel}
	}
	if calls := r.carrier.Consumer(); calls != network.received {
		r.startTap(network.received, calls)
	}
	return nil
}

// otherAddress returns this member's ID and actual transport address, if the configuration lists a different address
// for it. Otherwise it returns nil. The node uses the result as a fallback address when peers don't answer.
//
// A wrong address in the configuration can go unnoticed under hashicorp/raft, where no server ever dials the leader.
func (r *Raft) otherAddress(members *jraft.Configuration) []jraft.Peer {
	self := jraft.Peer{ID: jraft.PeerID(r.config.Load().LocalID), Addr: r.transport.Addr()}
	listed, ok := members.Peer(self.ID)
	host, _, _ := net.SplitHostPort(self.Addr)
	valid := (&jraft.Configuration{Voters: []jraft.Peer{self}}).Validate() == nil
	if !ok || listed.Addr == self.Addr || !valid || net.ParseIP(host).IsUnspecified() {
		return nil
	}
	return []jraft.Peer{self}
}

// startNode starts a jraft node on the program's stores. The parameter repaired is true if the previous process died while
// validating a backup or restoring a snapshot, and the FSM is sound again. startNode then clears the flags in the StableStore.
func (r *Raft) startNode(repaired bool) error {
	members, err := r.logs.preload()
	if err == nil && r.RestoreCommittedLogs {
		err = r.replayCommitted()
	}
	if err == nil && repaired {
		err = errors.Join(r.logs.stable.SetUint64([]byte(keyTrial), 0), r.logs.stable.SetUint64([]byte(keyUnrestored), 0))
	}
	if err != nil {
		return err
	}
	conf := r.config.Load()
	t := r.stretched(conf)
	n, err := node.Start(node.Options{
		ID: jraft.PeerID(conf.LocalID), Cluster: r.options.Cluster, Group: group,
		StateMachine: r.machine.forNode(), Store: r.logs, Snapshots: r.snapshots,
		Transport: r.transport, Peers: r.otherAddress(&members),
		// As in hashicorp/raft, only BootstrapCluster creates a group, and the vote of an empty member counts in its first election.
		Bootstrap:       node.BootstrapIfEmpty,
		ElectionTimeout: t.ElectionTimeout, HeartbeatInterval: t.HeartbeatInterval,
		SuspicionTimeout: t.SuspicionTimeout, Snapshot: t.Snapshot,
		MaxCommandBytes: r.options.MaxCommandBytes, Logger: r.givenLog,
	})
	if err != nil {
		return err
	}
	r.node.Store(n)
	r.observers.started.Store(new(time.Now()))
	r.workers.Go(func() {
		<-n.Done()
		r.crashOn(n.Err())
		r.mu.Lock()
		replaced := r.Node() != n
		r.mu.Unlock()
		if !replaced {
			// The program may have stopped the node directly, through Raft.Node. Shut down the rest of the Raft too.
			r.Shutdown()
		}
	})
	return nil
}

// warnIfEmpty logs a warning if the member has no configuration after one election timeout, as hashicorp/raft does. The
// errors of such a member are only ErrNotLeader.
func (r *Raft) warnIfEmpty() {
	select {
	case <-time.After(r.heartbeatTimeout()):
	case <-r.life.Done():
		return
	}
	r.mu.Lock() // BootstrapCluster may be replacing the node
	defer r.mu.Unlock()
	if r.Node().Status().Configuration.Index == 0 {
		r.log.Warn("raft: no known peers: the stores are empty, so this member waits until a leader reaches it. " +
			"Only if the group is new, call BootstrapCluster")
	}
}

func (r *Raft) crashOn(fault error) {
	if fault != nil && r.life.Err() == nil && !errors.Is(fault, errSealed) {
		panic(fmt.Errorf("raft: member %s has failed: %w", r.config.Load().LocalID, fault))
	}
}

// Node returns the underlying jraft node. The node's Apply accepts the same commands as [Raft.Apply], but also works on
// followers, and its Read is linearizable. Pass the node to admin.Handler to manage it from a browser or with raftctl.
// The node rejects sessions, and changes of several voters at once, because hashicorp/raft could not read their log
// entries.
//
// [Raft.BootstrapCluster] replaces the node, so call Node only after bootstrapping.
func (r *Raft) Node() *node.Node { return r.node.Load() }

// BootstrapCluster bootstraps a group on a member without data. On any other member it fails with [ErrCantBootstrap].
// It is enough to call it on one voter. If several voters call it, they must pass the same servers.
func (r *Raft) BootstrapCluster(configuration Configuration) Future {
	return finished(r.bootstrap(configuration))
}

func (r *Raft) bootstrap(c Configuration) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	conf, s := r.config.Load(), r.Node().Status()
	switch first, err := ourConfiguration(1, c); {
	case r.life.Err() != nil:
		return ErrRaftShutdown
	case !first.IsVoter(s.ID):
		return ErrNotVoter
	case err != nil:
		return err
	case s.Term > 0 || s.Last > 0:
		return ErrCantBootstrap
	// seal fails if the store has just been written to, which means that a leader has already contacted this member.
	case !r.logs.seal():
		return ErrCantBootstrap
	}
	err := r.Node().Stop(context.Background())
	if err == nil {
		err = BootstrapCluster(conf, r.logs.logs, r.logs.stable, r.snapshots.store, r.carrier, c)
	}
	r.crashOn(r.startNode(false))
	return err
}

// Shutdown stops the member, without handing leadership over. The Error method of the future waits
// until stores and state machine are no longer used, and closes the transport.
//
// If [Raft.AddVoter] has just stopped waiting for a server's FSM.Restore, Shutdown first waits up to a second for the
// promotion of that server.
func (r *Raft) Shutdown() Future {
	r.awaitPromotion()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stopped != nil {
		return r.stopped
	}
	r.end()
	n := r.Node()
	_ = n.Stop(r.life) // r.life is canceled, so Stop only initiates the shutdown
	close(r.machine.halt)
	released := async(func() error { return errors.Join(n.Stop(context.Background()), r.release()) })
	r.stopped = futureFunc(sync.OnceValue(func() error {
		err := released.Error()
		if c, ok := r.carrier.(WithClose); ok {
			// Ignore the error, because the program may have closed the transport already.
			_ = c.Close()
		}
		return err
	}))
	return r.stopped
}

// release waits for the background goroutines to exit, and then closes this package's adapters for the program's
// transport and snapshot store.
func (r *Raft) release() (err error) {
	r.workers.Wait()
	if r.tunnel != nil {
		err = r.tunnel.Close()
	}
	return errors.Join(err, r.snapshots.Close())
}

// outside reports whether this member is missing from the newest configuration. It returns false before the node has
// started.
func (r *Raft) outside() bool {
	if r.Node() == nil {
		return false
	}
	s := r.Node().Status()
	_, listed := s.Configuration.Peer(s.ID)
	return !listed
}

// noteAppended is called after the LogStore has stored entries. It emits metrics, and forwards the entries to a program
// that watches replication through NetworkTransport.Consumer.
func (r *Raft) noteAppended(logs []*Log, begun time.Time) {
	if logs[0].Term == r.machine.leads.Load() {
		metrics.since(begun, "leader", "dispatchLog")
		metrics.gauge(float32(len(logs)), "leader", "dispatchNumLogs")
	} else {
		metrics.since(begun, "rpc", "appendEntries", "storeLogs")
	}
	r.feedTap(logs)
}

// pause waits briefly, between two polls of a condition that changes within milliseconds and has no event.
func pause(ctx context.Context) {
	select {
	case <-time.After(2 * time.Millisecond):
	case <-ctx.Done():
	}
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
