package options

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"google.golang.org/grpc/test/bufconn"

	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/transport/grpctransport"
	"github.com/jraft-go/jraft/transport/tcptransport"
)

const (
	groupID = "default"
	// linkDelay makes messages and dials take time. Otherwise a loop of attempts would stop the virtual time.
	linkDelay = 200 * time.Microsecond
)

// warnings collects the log of all members.
type warnings struct {
	settings []setting

	mu    sync.Mutex
	lines []string
	// named is the first line that names one of the settings.
	named string
}

func (w *warnings) names(text string) bool {
	return slices.ContainsFunc(w.settings, func(s setting) bool { return strings.Contains(text, s.name()) })
}

func (w *warnings) Write(line []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.lines) < 30 {
		w.lines = append(w.lines, string(line))
	}
	if w.named == "" && w.names(string(line)) {
		w.named = string(line)
	}
	return len(line), nil
}

// naming returns a line of the log that names one of the settings, or else the text of failure if that does, or "".
func (w *warnings) naming(failure error) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.named == "" && failure != nil && w.names(failure.Error()) {
		return failure.Error()
	}
	return w.named
}

func (w *warnings) String() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return strings.Join(w.lines, "")
}

type member struct {
	// Node is nil while the member is down.
	*node.Node
	host    *node.Host
	peer    raft.Peer
	machine *machine
	closers []io.Closer
	// hasSettings is false while the member has the defaults.
	hasSettings bool
}

// group has three first voters, and a fourth member that joins later.
type group struct {
	way
	t         *testing.T
	settings  []setting
	dir       string
	log       warnings
	network   *transport.Network
	listeners sync.Map
	all       []*member
	// patience is how long one step of the scenario may take.
	patience time.Duration

	// failure has ended the scenario. isRefused is set if a start or Tune has returned that error.
	failure      error
	isRefused    bool
	hasInstalled bool
}

func newGroup(t *testing.T, w way, settings []setting) *group {
	g := &group{way: w, t: t, settings: settings, dir: t.TempDir(), network: transport.NewNetwork(1), patience: 5 * time.Minute}
	g.log.settings = settings
	for _, id := range []raft.PeerID{"n1", "n2", "n3", "n4"} {
		m := &member{peer: raft.Peer{ID: id, Addr: string(id) + ":7000"}, hasSettings: true}
		c := g.configOf(m)
		g.patience = max(g.patience, 8*min(c.ElectionTimeout, time.Hour))
		m.hasSettings = !w.restarts && !w.tunes
		if c.Witness && m.hasSettings {
			m.peer.Priority = raft.Witness
		}
		g.all = append(g.all, m)
	}
	for _, from := range g.all {
		for _, to := range g.all {
			g.network.SetLink(from.peer.Addr, to.peer.Addr, transport.Link{DelayMin: linkDelay, DelayMax: linkDelay})
		}
	}
	return g
}

func (g *group) sets(prefix string) bool {
	return slices.ContainsFunc(g.settings, func(s setting) bool { return strings.HasPrefix(s.field, prefix) })
}

func (g *group) configOf(m *member) (c config) {
	// With the default, it would take 10,000 commands before a member needs a snapshot.
	c.Snapshot.TrailingEntries = 20
	c.Bootstrap = node.BootstrapIfEmpty
	for _, s := range g.settings {
		if m.hasSettings && (s.field != "Witness" || m.peer.ID == "n3") {
			s.applyTo(&c)
		}
	}
	return c
}

func (g *group) dirOf(m *member) string { return filepath.Join(g.dir, string(m.peer.ID)) }

// open starts a member, with its transport and its stores.
func (g *group) open(m *member) (err error) {
	c := g.configOf(m)
	m.machine = new(machine)
	c.ID, c.Group, c.Dir, c.StateMachine = m.peer.ID, groupID, g.dirOf(m), m.machine
	c.Logger = slog.New(slog.NewTextHandler(&g.log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	c.Peers = []raft.Peer{g.all[0].peer, g.all[1].peer, g.all[2].peer}
	if c.Transport, err = g.listen(m.peer.Addr, &c); err != nil {
		return err
	}
	m.closers = append(m.closers, c.Transport)
	if g.sets("Log.") {
		c.Log.Peer, c.Log.Logger = c.ID, c.Logger
		if c.Store, err = logmanager.OpenDir(filepath.Join(c.Dir, "own-log"), c.Log); err != nil {
			return err
		}
		m.closers = append(m.closers, c.Store)
	}
	if g.sets("SnapStore.") {
		c.SnapStore.Peer, c.SnapStore.Group, c.SnapStore.Logger = c.ID, groupID, c.Logger
		if c.Snapshots, err = snapshot.OpenDir(filepath.Join(c.Dir, "own-snapshots"), c.SnapStore); err != nil {
			return err
		}
		m.closers = append(m.closers, c.Snapshots)
	}
	if !g.inHost {
		m.Node, err = node.Start(c.Options)
		return err
	}
	for _, field := range []string{"ID", "Dir", "Transport", "Logger", "ElectionTimeout", "HeartbeatInterval", "SuspicionTimeout"} {
		c.field("Host." + field).Set(c.field(field))
		c.field(field).SetZero()
	}
	if m.host, err = node.NewHost(c.Host); err == nil {
		m.Node, err = m.host.Start(c.Options)
	}
	return err
}

// tuningOf returns the fields of the member's options that Tune takes.
func (g *group) tuningOf(m *member) (t node.Tuning) {
	c := g.configOf(m)
	for field, value := range reflect.ValueOf(&t).Elem().Fields() {
		value.Set(c.field(field.Name))
	}
	return t
}

// close stops a member, and closes its transport and its stores.
func (g *group) close(m *member) {
	ctx, cancel := context.WithTimeout(context.Background(), g.patience)
	defer cancel()
	if m.host != nil {
		assert.NoError(g.t, m.host.Stop(ctx))
	} else if m.Node != nil {
		assert.NoError(g.t, m.Stop(ctx))
	}
	for _, c := range slices.Backward(m.closers) {
		assert.NoError(g.t, c.Close())
	}
	g.listeners.Delete(m.peer.Addr)
	m.Node, m.host, m.closers = nil, nil, nil
}

// listen returns a transport in memory, or a real one on pipes if the case sets one of its options.
func (g *group) listen(addr string, c *config) (transport.Transport, error) {
	if !g.sets("Wire.") {
		return g.network.Transport(addr), nil
	}
	l := bufconn.Listen(256 * KiB)
	g.listeners.Store(addr, l)
	if g.grpc {
		return grpctransport.Listen(addr, append(wireOptions(c, grpctransport.WithMaxMessageBytes, grpctransport.WithQueueBytes,
			grpctransport.WithMaxConnections, grpctransport.WithCompression),
			grpctransport.WithLogger(c.Logger), grpctransport.WithListener(l), grpctransport.WithDialer(g.dial))...)
	}
	return tcptransport.Listen(addr, append(wireOptions(c, tcptransport.WithMaxMessageBytes, tcptransport.WithQueueBytes,
		tcptransport.WithMaxConnections, tcptransport.WithCompression),
		tcptransport.WithLogger(c.Logger), tcptransport.WithListener(l), tcptransport.WithDialer(g.dial))...)
}

func wireOptions[O any](c *config, message, queue, connections func(int) O, compression func() O) (all []O) {
	add := func(option func(int) O, value int) {
		if value != 0 {
			all = append(all, option(value))
		}
	}
	add(message, c.Wire.MaxMessageBytes)
	add(queue, c.Wire.QueueBytes)
	add(connections, c.Wire.MaxConnections)
	if c.Wire.Compression {
		all = append(all, compression())
	}
	return all
}

func (g *group) dial(ctx context.Context, addr string) (net.Conn, error) {
	select {
	case <-time.After(linkDelay):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if l, ok := g.listeners.Load(addr); ok {
		return l.(*bufconn.Listener).DialContext(ctx)
	}
	return nil, errors.New("connection refused")
}

// running returns the members that are up.
func (g *group) running() []*member {
	return slices.DeleteFunc(slices.Clone(g.all), func(m *member) bool { return m.Node == nil })
}

// serving returns the members that are up, and have a state.
func (g *group) serving() []*member {
	return slices.DeleteFunc(g.running(), func(m *member) bool { return m.peer.Priority == raft.Witness })
}

// largestCommand returns the size of the largest command that all members accept.
func (g *group) largestCommand() int {
	size := len(noise())
	for _, m := range g.serving() {
		c := g.configOf(m)
		usual := min(4*MiB, cmp.Or(c.Host.MaxPendingBytes/4, most))
		size = min(size, cmp.Or(c.MaxCommandBytes, int(usual)))
	}
	return size
}

func (m *member) String() string { return string(m.peer.ID) }
