package matrix

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/operate/clusterhealth"
	"github.com/jraft-go/jraft/logmanager/boltlog"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/test/internal/table"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

const (
	clusterName = "c"
	firstGroup  = "g0"
	// directoryGroup stands for the group in which a cluster keeps its directory.
	directoryGroup = "directory"

	heartbeat   = 300 * time.Millisecond
	stableAfter = 3 * time.Second
	deadAfter   = 20 * time.Second
)

var everybody = admin.WithAuthorize(func(*http.Request) error { return nil })

// process is the program on one machine. It has the fields that its layer needs.
type process struct {
	link transport.Transport
	stop func(context.Context) error
	bolt *boltlog.Store

	node    *node.Node
	pilot   *autopilot.Pilot
	host    *node.Host
	cluster *cluster.Cluster
	admin   http.Handler
	// startReplica starts a group on a Host outside a cluster.
	startReplica func(node.Options) (*node.Node, error)

	// add and list are nil if the state machine is a [table.PlainLedger].
	add  *typed.CommandOf[table.Item, struct{}]
	list *typed.QueryOf[struct{}, []string]
}

// boot starts a machine's process, unless the process runs or the machine is off.
func (w *world) boot(m *machine) error {
	if m.process.Load() != nil || m.isRetired.Load() || m.suffers(off) {
		return nil
	}
	link, err := w.net.Open(m.addr, w.logger)
	if err != nil {
		return err
	}
	p := &process{link: link}
	switch {
	case w.setup.layer == hosts:
		err = w.startHost(m, p)
	case w.setup.layer == clusters && w.setup.storage == stateOnDisk:
		err = startCluster(w, m, p, newApp(m, p, (*DiskLedger).Add, (*DiskLedger).List))
	case w.setup.layer == clusters:
		err = startCluster(w, m, p, newApp(m, p, (*table.Ledger).Add, (*table.Ledger).List))
	default:
		err = w.startMember(m, p)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("%s does not start: %w", m.id, err), p.close())
	}
	m.process.Store(p)
	return nil
}

func (w *world) bootAll(all []*machine) (err error) {
	for _, m := range all {
		err = errors.Join(err, w.boot(m))
	}
	return err
}

func newApp[S any](m *machine, p *process, add func(*S, raft.Entry, table.Item) (struct{}, error), list func(*S, struct{}) ([]string, error)) *typed.App[S] {
	app := typed.New[S](typed.Since(m.version))
	p.add, p.list = typed.Command(app, "add", add), typed.Query(app, "list", list)
	return app
}

// configure sets the options that the replicas of all layers have in common.
func (w *world) configure(m *machine, group string, state fsm.StateMachine, o *node.Options) {
	faults := faulty{state, w, m, group}
	o.StateMachine = faults
	o.Snapshot = node.SnapshotPolicy{Entries: 200, TrailingEntries: 2}
	if w.setup.storage == stateOnDisk {
		o.StateMachine, o.State = faultyOnDisk{state.(typedMachine), faults}, &m.disk
	}
}

func (w *world) bootstrap() node.BootstrapMode {
	if w.isFounding {
		return node.BootstrapIfEmpty
	}
	return node.BootstrapNever
}

func (w *world) seeds() []string { return w.net.Addresses[:w.setup.voters] }

func (w *world) startMember(m *machine, p *process) (err error) {
	o := node.Options{ID: m.id, Cluster: clusterName, Group: firstGroup, Dir: m.dir, Transport: p.link, Version: m.version,
		Witness: m.isWitness, HeartbeatInterval: heartbeat, Logger: w.logger, Bootstrap: w.bootstrap()}
	var state fsm.StateMachine = table.NewPlainLedger()
	switch w.setup.storage {
	case stateOnDisk:
		state = newApp(m, p, (*DiskLedger).Add, (*DiskLedger).List).NewMachine()
	case boltLog:
		p.bolt, err = boltlog.Open(filepath.Join(m.dir, "raft.db"), boltlog.Options{Cluster: clusterName, Peer: m.id, Logger: w.logger})
		if err != nil {
			return err
		}
		o.Store = p.bolt
	}
	w.configure(m, firstGroup, state, &o)
	if w.setup.layer == nodes {
		o.Peers = w.firstPeers
		p.node, err = node.Start(o)
		p.stop = p.node.Stop
		return err
	}
	pilot := autopilot.Options{Seeds: w.seeds(), Admit: autopilot.AdmitAll,
		Expect: w.setup.voters, Voters: w.setup.voters, StableAfter: stableAfter, DeadAfter: deadAfter}
	if w.setup.storage == stateOnDisk {
		// With less than the default, a learner would be promoted before the health report shows that its restore takes long.
		pilot.StableAfter = 0
	}
	p.pilot, err = autopilot.Launch(context.Background(), o, pilot)
	p.stop = p.pilot.Stop
	return err
}

func (w *world) hostOptions(m *machine, p *process) node.HostOptions {
	return node.HostOptions{ID: m.id, Cluster: clusterName, Dir: m.dir, Transport: p.link, HeartbeatInterval: heartbeat, Logger: w.logger}
}

func (w *world) startHost(m *machine, p *process) (err error) {
	if p.host, err = node.NewHost(w.hostOptions(m, p)); err != nil {
		return err
	}
	p.stop = p.host.Stop
	p.startReplica = func(o node.Options) (*node.Node, error) {
		o.Version = m.version
		w.configure(m, string(o.Group), table.NewPlainLedger(), &o)
		return p.host.Start(o)
	}
	for g := range p.host.Stored() {
		if _, err := p.startReplica(node.Options{Group: g}); err != nil {
			w.Note("%s does not start %s: %v", m.id, g, err)
		}
	}
	p.admin = admin.HostHandler(p.host, everybody, admin.WithReplicas(admin.Replicas{Start: p.startReplica}))
	return nil
}

func startCluster[S any](w *world, m *machine, p *process, app *typed.App[S]) (err error) {
	p.cluster, err = cluster.Start(context.Background(), w.hostOptions(m, p), app, cluster.Options{
		Seeds: w.seeds(), Replicas: w.setup.voters, Admit: autopilot.AdmitAll, DeadAfter: deadAfter, Bootstrap: w.bootstrap(),
		Configure: func(name string, o *node.Options) { w.configure(m, name, o.StateMachine, o) },
	})
	if err != nil {
		return err
	}
	p.stop, p.host, p.admin = p.cluster.Stop, p.cluster.Host(), admin.ClusterHandler(p.cluster, everybody)
	return nil
}

// close releases what the program has opened for its members.
func (p *process) close() error {
	if p.bolt == nil {
		return p.link.Close()
	}
	return errors.Join(p.link.Close(), p.bolt.Close())
}

// stop asks a machine's process to stop, kills it after half a minute, and returns the error of the request.
func (w *world) stop(m *machine) error {
	p := m.process.Swap(nil)
	if p == nil {
		return nil
	}
	defer w.reap(m, p)
	return w.Within(30*time.Second, "the stop of "+string(m.id), p.stop)
}

// kill ends a machine's process without a word to its peers.
func (w *world) kill(m *machine) {
	if p := m.process.Swap(nil); p != nil {
		w.reap(m, p)
	}
}

// reap disconnects a process, and then frees its directory. A state machine that hangs ends with its process.
func (w *world) reap(m *machine, p *process) {
	// Close waits for the transport's handlers, which may wait for the state machine.
	go func() { _ = p.link.Close() }()
	time.Sleep(time.Millisecond)
	m.applies.open()
	m.restores.open()
	m.saves.open()
	m.harms.And(uint32(^(stalled | saveless)))
	// Nobody learns the errors of a killed process.
	_ = w.Within(time.Minute, "the end of "+string(m.id), p.stop)
	_ = p.close()
}

func (w *world) retire(m *machine) {
	m.isRetired.Store(true)
	w.kill(m)
}

func (w *world) wipe(m *machine) error {
	w.kill(m)
	return os.RemoveAll(m.dir)
}

// member returns a machine's member of a group, or nil.
func (w *world) member(m *machine, group string) *node.Node {
	p := m.process.Load()
	switch {
	case p == nil:
		return nil
	case p.node != nil:
		return p.node
	case p.pilot != nil:
		return p.pilot.Node()
	case group == directoryGroup:
		return clusterhealth.Unwrap(p.cluster).Pilot().Node()
	}
	for id := range p.host.Stored() {
		// A cluster appends a tag to the name of a group.
		if name, _, _ := strings.Cut(string(id), "."); name == group {
			n, _ := p.host.Group(id)
			return n
		}
	}
	return nil
}
