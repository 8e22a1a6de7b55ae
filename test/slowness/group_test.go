package slowness

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/test/logtest"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

const ms = time.Millisecond

var (
	peers = []raft.Peer{{ID: "n1", Addr: "n1:1"}, {ID: "n2", Addr: "n2:1"}, {ID: "n3", Addr: "n3:1"}}

	near = transport.Link{DelayMin: ms / 2, DelayMax: ms / 2}
	far  = transport.Link{DelayMin: 90 * ms, DelayMax: 110 * ms}
)

// delay is a duration that a test changes while members wait for it.
type delay struct{ atomic.Int64 }

func (d *delay) set(to time.Duration) { d.Store(int64(to)) }
func (d *delay) wait(times int)       { time.Sleep(time.Duration(d.Load() * int64(times))) }

// machine is the hardware of one process.
type machine struct {
	raft.Peer
	network                   *transport.Network
	perSync, perEntry, perRun delay
	// perCommit is the time that a database takes for each batch.
	perCommit delay
	// saveTime is how long a snapshot takes. It slows the state machine meanwhile.
	saveTime delay
	// lock guards the plain state. It is a channel, because a wait for a mutex would stop the virtual time.
	lock chan struct{}

	// surveys and transfers count the messages of those kinds that the machine has sent.
	surveys, transfers atomic.Int64

	node  *node.Node
	host  *node.Host
	write func(context.Context) error
}

func newMachines() (all []*machine) {
	network := transport.NewNetwork(1)
	for _, p := range peers {
		m := &machine{Peer: p, network: network, lock: make(chan struct{}, 1)}
		m.setLinks(near)
		m.perSync.set(ms)
		all = append(all, m)
	}
	return all
}

func (m *machine) setLinks(l transport.Link) {
	for _, p := range peers {
		m.network.SetLink(m.Addr, p.Addr, l)
		m.network.SetLink(p.Addr, m.Addr, l)
	}
}

func (m *machine) hostOptions(t *testing.T) node.HostOptions {
	o := node.HostOptions{ID: m.ID, Dir: t.TempDir(), Transport: countingTransport{m.network.Transport(m.Addr), m}, Logger: logtest.Logger(t)}
	t.Cleanup(func() { assert.NoError(t, o.Transport.Close()) })
	return o
}

type countingTransport struct {
	transport.Transport
	m *machine
}

func (c countingTransport) Send(addr string, msgs []raft.Message) {
	for i := range msgs {
		switch msgs[i].Body.(type) {
		case *message.Survey:
			c.m.surveys.Add(1)
		case *message.TimeoutNow:
			c.m.transfers.Add(1)
		}
	}
	c.Transport.Send(addr, msgs)
}

type disk struct {
	logmanager.Store
	m *machine
}

func (d disk) Write(batch []logmanager.Write) error {
	d.m.perSync.wait(1)
	for _, w := range batch {
		d.m.perEntry.wait(len(w.Entries))
	}
	return d.Store.Write(batch)
}

func (m *machine) holdLock(d time.Duration) {
	m.lock <- struct{}{}
	time.Sleep(d)
	<-m.lock
}

type plainState struct{ m *machine }

func (s plainState) Apply(raft.Entry) any {
	s.m.holdLock(time.Duration(s.m.perRun.Load()))
	return nil
}

func (s plainState) Snapshot() (fsm.Saver, error)   { return slowSaver{fsm.Bytes(nil), s.m}, nil }
func (plainState) Restore(fsm.SnapshotReader) error { return nil }

// database applies each batch in one transaction.
type database struct{ plainState }

func (s database) ApplyBatch(b *fsm.Batch) error {
	s.m.holdLock(time.Duration(s.m.perCommit.Load() + int64(len(b.Entries))*s.m.perRun.Load()))
	return nil
}

func isDatabase(_ *testing.T, m *machine, o *node.Options) {
	m.perCommit.set(2 * ms)
	o.StateMachine = database{plainState{m}}
}

type slowSaver struct {
	fsm.Saver
	m *machine
}

func (s slowSaver) Save(ctx context.Context, w fsm.SnapshotWriter) error {
	if s.m.saveTime.Load() > 0 {
		s.m.perRun.set(10 * ms)
		s.m.saveTime.wait(1)
		s.m.perRun.set(0)
	}
	return s.Saver.Save(ctx, w)
}

type counter struct{ N int }

func (m *machine) add(c *counter, _ raft.Entry, n int) (int, error) {
	m.perRun.wait(1)
	c.N += n
	return c.N, nil
}

// An option changes how the member of a machine is started.
type option func(*testing.T, *machine, *node.Options)

func isTyped(_ *testing.T, m *machine, o *node.Options) {
	app := typed.New[counter](typed.Isolated())
	add := typed.Command(app, "add", m.add)
	o.StateMachine = app.NewMachine()
	m.write = func(ctx context.Context) error { _, err := add.Do(ctx, m.node, 1); return err }
}

func onHost(t *testing.T, m *machine, o *node.Options) {
	var err error
	m.host, err = node.NewHost(m.hostOptions(t))
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, m.host.Stop(context.Background())) })
	o.Group = "busy"
}

// start runs a group, and returns its leader, which has the highest priority, and the other machines.
func start(t *testing.T, options ...option) (first *machine, others []*machine) {
	all, voters := newMachines(), slices.Clone(peers)
	voters[0].Priority = 1
	for _, m := range all {
		o := node.Options{Peers: voters, Bootstrap: node.BootstrapIfEmpty, StateMachine: plainState{m}}
		m.write = func(ctx context.Context) error { _, err := m.node.Apply(ctx, []byte("x")); return err }
		for _, change := range options {
			change(t, m, &o)
		}
		run := node.Start
		if m.host != nil {
			run = m.host.Start
		} else {
			log, err := logmanager.OpenMemory(logmanager.SegmentOptions{Peer: m.ID})
			require.NoError(t, err)
			t.Cleanup(func() { assert.NoError(t, log.Close()) })
			h := m.hostOptions(t)
			o.ID, o.Dir, o.Transport, o.Logger, o.Store = h.ID, h.Dir, h.Transport, h.Logger, disk{log, m}
		}
		var err error
		m.node, err = run(o)
		require.NoError(t, err)
		t.Cleanup(func() { assert.NoError(t, m.node.Stop(context.Background())) })
	}
	time.Sleep(5 * time.Second)
	require.True(t, all[0].leads())
	return all[0], all[1:]
}

func (m *machine) leads() bool { return m.node.Status().Role == node.Leader }

// load runs a client on each of the machines, and returns their writes a second. No write may fail.
func load(t *testing.T, d time.Duration, through []*machine) float64 {
	var clients sync.WaitGroup
	var done atomic.Int64
	end := time.Now().Add(d)
	for _, m := range through {
		clients.Go(func() {
			for ; time.Now().Before(end); time.Sleep(100 * ms) {
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
				assert.NoError(t, m.write(ctx))
				cancel()
				done.Add(1)
			}
		})
	}
	clients.Wait()
	return float64(done.Load()) / d.Seconds()
}

// warnings returns the warnings of the machines' members, one in each line.
func warnings(machines ...*machine) (text string) {
	for _, m := range machines {
		for _, f := range m.node.Health().Warnings {
			text += fmt.Sprintf("%s %s: %s\n", f.Member, f.Kind, f.Text)
		}
	}
	return text
}
