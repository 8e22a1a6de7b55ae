package careless

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/net/sockets"
	"github.com/jraft-go/jraft/internal/netproxy"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/test/internal/table"
	"github.com/jraft-go/jraft/transport"
)

const voters = 3

// world is one cell in play.
type world struct {
	cell
	*table.Report
	root      string
	allLogs   *slog.Logger
	net       table.Network
	writes    table.WriteLog
	transport func(*machine) (transport.Transport, error)
	// sent has all that the real transports have sent.
	sent lines
	// subnet is the format of an address, with the numbers of a deployment and of a machine. No address is ever dialed.
	subnet      string
	deployments int

	answers, refusals atomic.Int32
}

// wire hides that a transport is in memory, because the defaults are laxer for tests.
type wire struct{ transport.Transport }

func play(c cell, dir string, logger *slog.Logger) table.Result {
	w := &world{cell: c, Report: table.NewReport(logger), root: dir, allLogs: logger, subnet: "10.0.%d.%d:7000"}
	w.net.Memory, w.net.WAN = transport.NewNetwork(1), netproxy.New()
	sockets.Listen = w.openServicePort
	w.transport = func(m *machine) (transport.Transport, error) { return wire{w.net.Memory.Transport(m.addr)}, nil }
	done := make(chan struct{})
	go func() {
		defer close(done)
		c.mistake.play(w)
	}()
	<-done
	return w.Result(fmt.Sprintf("%d answers, %d refusals", w.answers.Load(), w.refusals.Load()))
}

// must ends the cell if a step that prepares the mistake has failed.
func (w *world) must(err error) {
	if err != nil {
		w.Raise(table.Unplayable, "%v", err)
		runtime.Goexit()
	}
}

// deployment is the machines that one operator means to be one group.
type deployment struct {
	*world
	name   string
	number int
	// machines begins with the first voters.
	machines []*machine
	// inherited, if not nil, is the deployment whose seeds the machines have in their environment.
	inherited *deployment
	// payments counts the events that the typed programs have delivered.
	payments atomic.Int32
}

type machine struct {
	*deployment
	id        raft.PeerID
	addr, dir string
	disk      table.Disk
	logger    *slog.Logger
	warnings  lines
	// shown has the lines that the program's default logger would print.
	shown lines
	// process is nil while the machine is down.
	process atomic.Pointer[process]
}

// process has either a program, or the error with which that program has refused to start.
type process struct {
	program
	refusal error
	link    transport.Transport
}

// lines collects what a logger writes.
type lines struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func (l *lines) reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.text.Reset()
}

// deploy returns a deployment whose machines are empty and down.
func (w *world) deploy(name string) *deployment {
	d := &deployment{world: w, name: name, number: w.deployments}
	w.deployments++
	for range voters {
		d.addMachine()
	}
	return d
}

func (d *deployment) addMachine() *machine {
	n := len(d.machines) + 1
	m := &machine{deployment: d, id: raft.PeerID(fmt.Sprint("n", n)), addr: d.newAddr(d.number, n)}
	m.dir = filepath.Join(d.root, d.name, string(m.id))
	shows := slog.LevelWarn
	if d.column.is(isService) {
		shows = slog.LevelInfo // a service uses slog.Default
	}
	m.logger = slog.New(slog.NewMultiHandler(d.allLogs.With("machine", m.String()).Handler(),
		slog.NewTextHandler(&m.warnings, &slog.HandlerOptions{Level: slog.LevelWarn}), slog.NewTextHandler(&m.shown, &slog.HandlerOptions{Level: shows})))
	vfs.Attach(m.dir, &m.disk)
	d.machines = append(d.machines, m)
	return m
}

func (w *world) newAddr(subnet, host int) string {
	addr := fmt.Sprintf(w.subnet, subnet, host)
	w.net.Addresses = append(w.net.Addresses, addr)
	w.net.Heal()
	return addr
}

func (m *machine) String() string { return m.name + "/" + string(m.id) }

func (d *deployment) peers() (all []raft.Peer) {
	for _, m := range d.machines[:voters] {
		all = append(all, raft.Peer{ID: m.id, Addr: m.addr})
	}
	return all
}

func (d *deployment) seeds() (all []string) {
	for _, p := range cmp.Or(d.inherited, d).peers() {
		all = append(all, p.Addr)
	}
	return all
}

func (d *deployment) running() []*machine {
	return slices.DeleteFunc(slices.Clone(d.machines), func(m *machine) bool { return m.process.Load() == nil })
}

// admin leads to the programs that serve the routes of raftctl.
func (d *deployment) admin() table.Admin {
	return func(host string) (handler http.Handler) {
		for _, m := range d.running() {
			if string(m.id) == host {
				handler, _ = m.process.Load().program.(http.Handler)
			}
		}
		return handler
	}
}

// start starts those of the machines that are down. A refusal to start is the answer to each later call.
func start(why occasion, machines ...*machine) {
	for _, m := range machines {
		if m.process.Load() != nil {
			continue
		}
		m.warnings.reset()
		p := &process{}
		p.link, p.refusal = m.transport(m)
		if p.refusal != nil {
			p.link = nil
		} else {
			p.program, p.refusal = m.column.start(m, p.link, why)
		}
		m.Note("%v starts at %s: %v", m, m.addr, p.refusal)
		m.process.Store(p)
	}
}

// kill ends the machines' processes without a word to their peers.
func kill(machines ...*machine) {
	var ending sync.WaitGroup
	for _, m := range machines {
		p := m.process.Swap(nil)
		if p == nil {
			continue
		}
		// Nobody learns the errors of a killed process.
		if p.link != nil {
			_ = p.link.Close()
		}
		if p.refusal == nil {
			ending.Go(func() { _ = m.Within(time.Minute, "the end of "+m.String(), p.stop) })
		}
		m.Note("%v is down", m)
	}
	ending.Wait()
}

// call passes the machine's program to f, unless that program has refused to start.
func (m *machine) call(limit time.Duration, what string, f func(context.Context, program) error) error {
	p := m.process.Load()
	switch {
	case p == nil:
		return fmt.Errorf("%v is down", m)
	case p.refusal != nil:
		return p.refusal
	}
	return m.Within(limit, what+" on "+m.String(), func(ctx context.Context) error { return f(ctx, p.program) })
}

// found is the first start of a deployment by the manual.
func (d *deployment) found() error {
	start(founding, d.machines...)
	return d.machines[0].call(time.Minute, "the founding", func(ctx context.Context, p program) error {
		if f, ok := p.(founder); ok {
			return f.found(ctx)
		}
		return nil
	})
}

// production returns a deployment that has acknowledged writes, and whose machines have all been restarted with the defaults.
func (w *world) production() *deployment {
	d := w.deploy("production")
	w.must(d.found())
	d.mustServe()
	kill(d.machines...)
	start(restart, d.machines...)
	d.mustServe()
	return d
}

// locate gives the command that the manual prescribes after a change of addresses. The calls that follow judge its effect.
func (d *deployment) locate() {
	err := d.running()[0].call(time.Minute, "the command after a move", func(ctx context.Context, p program) error {
		if l, ok := p.(locator); ok {
			return l.locate(ctx)
		}
		return nil
	})
	d.Note("%s is located: %v", d.name, err)
}

// unmount leaves empty directories in place of the volumes of machines that are down.
func unmount(machines ...*machine) {
	for _, m := range machines {
		m.must(os.Rename(m.dir, m.dir+".volume"))
		m.must(os.Mkdir(m.dir, 0o700))
		m.Note("%v has no volume", m)
	}
}

// mount undoes unmount.
func mount(machines ...*machine) {
	for _, m := range machines {
		m.must(os.RemoveAll(m.dir))
		m.must(os.Rename(m.dir+".volume", m.dir))
		m.Note("%v has its volume again", m)
	}
}

// clone returns a deployment on other machines, which are down and have snapshots of the volumes. No write may be under way.
func (d *deployment) clone(name string) *deployment {
	time.Sleep(5 * time.Second) // the members finish writing their files
	c := d.deploy(name)
	d.writes.Fork(d.name, c.name)
	for i, m := range c.machines {
		d.must(os.CopyFS(m.dir, os.DirFS(d.machines[i].dir)))
	}
	return c
}
