package service

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

// This file has the machines on which keeps_up_test.go plays its tables.

type odometer struct {
	Count  int
	Counts typed.Log[int]
}

var (
	odometers = typed.New[odometer]()
	advance   = typed.Command(odometers, "advance", func(o *odometer, e raft.Entry, _ []byte) (int, error) {
		o.Count++
		o.Counts.Append(e, "", o.Count)
		return o.Count, nil
	})
	mileage  = typed.Query(odometers, "mileage", func(o *odometer, _ struct{}) (int, error) { return o.Count, nil })
	mileages = typed.Feed(odometers, "mileages", func(o *odometer) *typed.Log[int] { return &o.Counts })
)

// layer says what runs on each machine.
type layer string

const (
	plainMember    layer = "member"
	hostedMember   layer = "Host"
	clusterProcess layer = "cluster"
)

// ailments are the faults of one machine.
type ailments struct {
	diskIsFull, diskHangs, machineHangs, losesEntries, lacksFreshness atomic.Bool
	// applyTime is how long each command takes, and applyLag how long after its time a command is applied.
	applyTime, applyLag atomic.Int64
}

func hangWhile(hangs *atomic.Bool) {
	for hangs.Load() {
		time.Sleep(100 * time.Millisecond)
	}
}

// ailingDisk skips its syncs, which would only cost real time.
type ailingDisk struct{ *ailments }

func (d ailingDisk) Free() int64 {
	if d.diskIsFull.Load() {
		return 0
	}
	return 100 << 30
}

func (d ailingDisk) Wrap(_ string, f vfs.File) vfs.File { return ailingFile{f, d.ailments} }

type ailingFile struct {
	vfs.File
	*ailments
}

func (f ailingFile) lacksRoom(end int64) bool {
	if !f.diskIsFull.Load() {
		return false
	}
	size, err := f.Size()
	return err == nil && size < end
}

func (f ailingFile) Allocate(size int64) error {
	if f.lacksRoom(size) {
		return vfs.ErrNoSpace
	}
	if now, err := f.Size(); err != nil || now >= size {
		return err
	}
	return f.Truncate(size)
}

func (f ailingFile) WriteAt(p []byte, at int64) (int, error) {
	switch {
	case f.lacksRoom(at + int64(len(p))):
		return 0, vfs.ErrNoSpace
	case len(p) >= 256<<10 && bytes.Count(p, []byte{0}) == len(p):
		return len(p), nil // an allocated file reads as zeros anyway
	case len(p) >= 4<<10:
		// The log makes small writes under a mutex, and a wait for that would stop the virtual time.
		hangWhile(&f.diskHangs)
	}
	return f.File.WriteAt(p, at)
}

func (ailingFile) Sync() error                { return nil }
func (ailingFile) SyncData() error            { return nil }
func (ailingFile) WriteBack(_, _ int64) error { return nil }

type ailingMachine struct {
	fsm.StateMachine
	*ailments
}

func (m ailingMachine) Unwrap() fsm.StateMachine { return m.StateMachine }

func (m ailingMachine) Apply(e raft.Entry) any {
	hangWhile(&m.machineHangs)
	time.Sleep(time.Duration(m.applyTime.Load()))
	time.Sleep(time.Until(e.Time.Add(time.Duration(m.applyLag.Load()))))
	return m.StateMachine.Apply(e)
}

// ailingLink drops or changes the messages to a machine that has an ailment of its link.
type ailingLink struct {
	transport.Transport
	yard *yard
}

func (l ailingLink) Send(addr string, msgs []raft.Message) {
	to := &l.yard.ailments[addr[1]-'0']
	var kept []raft.Message
	for _, m := range msgs {
		if a, ok := m.Body.(*message.AppendEntries); ok && len(a.Entries) > 0 && to.losesEntries.Load() && m.Group != directory.GroupID {
			continue
		}
		if h, ok := m.Body.(*message.Heartbeat); ok && to.lacksFreshness.Load() {
			bare := *h
			bare.Fresh, m.Body = message.Freshness{}, &bare
		}
		kept = append(kept, m)
	}
	l.Transport.Send(addr, kept)
}

// yard runs one group in virtual time, with a server on each machine.
type yard struct {
	*testing.T
	layer            layer
	voters, learners []raft.Peer
	electionTimeout  time.Duration

	network  *transport.Network
	dirs     [5]string
	ailments [5]ailments
	stalls   []*stall
	// count is the result of the last acknowledged write.
	count, keys int
}

// stall is a running machine of a yard.
type stall struct {
	*ailments
	peer    raft.Peer
	server  *Server
	target  typed.Target
	process *cluster.Cluster
	member  func() *node.Node
	stop    func()
}

// emptyYard returns a yard for three voters, in which no machine runs yet.
func emptyYard(t *testing.T, l layer) *yard {
	y := &yard{T: t, layer: l, voters: []raft.Peer{peerNumber(0), peerNumber(1), peerNumber(2)}, network: transport.NewNetwork(1)}
	for i := range y.dirs {
		y.dirs[i] = t.TempDir()
		t.Cleanup(vfs.Attach(y.dirs[i], ailingDisk{&y.ailments[i]}))
	}
	y.heal()
	return y
}

// newYard returns a yard whose group has acknowledged a write, and is idle.
func newYard(t *testing.T, l layer, adjust func(*yard)) *yard {
	y := emptyYard(t, l)
	if adjust != nil {
		adjust(y)
	}
	for i := range len(y.voters) + len(y.learners) {
		y.stalls = append(y.stalls, y.start(i))
	}
	if l == clusterProcess {
		require.NoError(t, y.stalls[0].process.Create(t.Context(), "g"))
	}
	time.Sleep(3 * y.electionTimeout)
	y.write(0, y.stalls[0])
	time.Sleep(10*time.Second + y.electionTimeout)
	return y
}

// heal ends all faults. A message takes a moment, which keeps the virtual time going while a leader resends entries.
func (y *yard) heal() {
	for i := range y.ailments {
		a := &y.ailments[i]
		for _, is := range []*atomic.Bool{&a.diskIsFull, &a.diskHangs, &a.machineHangs, &a.losesEntries} {
			is.Store(false)
		}
		a.applyTime.Store(0)
		a.applyLag.Store(0)
		for j := range y.ailments {
			y.network.SetLink(peerNumber(i).Addr, peerNumber(j).Addr, transport.Link{DelayMin: 5 * time.Millisecond, DelayMax: 5 * time.Millisecond})
		}
	}
}

// cut drops the messages that a machine sends, and with both also those that it would receive.
func (y *yard) cut(s *stall, both bool) {
	for _, other := range y.others(s) {
		y.network.SetLink(s.peer.Addr, other.peer.Addr, transport.Link{Cut: true})
		if both {
			y.network.SetLink(other.peer.Addr, s.peer.Addr, transport.Link{Cut: true})
		}
	}
}

func (y *yard) start(i int) *stall {
	s := &stall{ailments: &y.ailments[i], peer: slices.Concat(y.voters, y.learners)[i]}
	link := ailingLink{y.network.Transport(s.peer.Addr), y}
	host := node.HostOptions{ID: s.peer.ID, Dir: y.dirs[i], Transport: link, Logger: quiet, ElectionTimeout: y.electionTimeout}
	o := node.Options{Group: "g", Peers: y.voters, Learners: y.learners, Bootstrap: node.BootstrapIfEmpty, Witness: s.peer.Priority == raft.Witness}
	if !o.Witness {
		o.StateMachine = ailingMachine{odometers.NewMachine(), s.ailments}
	}
	var backend Backend
	var newAdmin func(...admin.Option) http.Handler
	switch y.layer {
	case plainMember:
		o.ID, o.Dir, o.Transport, o.Logger, o.ElectionTimeout = host.ID, host.Dir, link, quiet, y.electionTimeout
		n, err := node.Start(o)
		require.NoError(y, err)
		backend, s.target, s.member = n, n, func() *node.Node { return n }
		newAdmin = func(o ...admin.Option) http.Handler { return admin.Handler(n, o...) }
	case hostedMember:
		h, err := node.NewHost(host)
		require.NoError(y, err)
		n, err := h.Start(o)
		require.NoError(y, err)
		backend, s.target, s.member = h, n, func() *node.Node { return n }
		newAdmin = func(o ...admin.Option) http.Handler { return admin.HostHandler(h, o...) }
	case clusterProcess:
		var seeds []string
		for _, p := range y.voters {
			seeds = append(seeds, p.Addr)
		}
		c, err := cluster.Start(y.Context(), host, odometers, cluster.Options{
			Seeds: seeds, Replicas: len(seeds), Admit: autopilot.AdmitAll, Bootstrap: node.BootstrapIfEmpty,
			Configure: func(_ string, o *node.Options) { o.StateMachine = ailingMachine{o.StateMachine, s.ailments} },
		})
		require.NoError(y, err)
		backend, s.target, s.process = c, c.Group("g"), c
		s.member = func() *node.Node { return slices.Collect(c.Host().Groups())[0] }
		newAdmin = func(o ...admin.Option) http.Handler { return admin.ClusterHandler(c, o...) }
	}
	s.stop = func() { assert.NoError(y, errors.Join(backend.Stop(context.Background()), link.Close())) }
	y.Cleanup(func() {
		y.heal()
		_, _ = backend.Stop(context.Background()), link.Close()
	})
	b := &balanced{t: y.T}
	b.serveBackend(backend, s.target, newAdmin)
	s.server = b.servers[0]
	return s
}

func (y *yard) others(s *stall) []*stall {
	return slices.DeleteFunc(slices.Clone(y.stalls), func(other *stall) bool { return other == s })
}

func (y *yard) leader() *stall {
	i := slices.IndexFunc(y.stalls, func(s *stall) bool { return s.member().Status().Role == node.Leader })
	require.NotEqual(y, -1, i, "no member leads")
	return y.stalls[i]
}

// write makes one write of the given size through a machine, and repeats it until it is acknowledged.
func (y *yard) write(size int, through *stall) {
	y.keys++
	key := typed.Key(string(rune('A' + y.keys)))
	for attempts := 1; ; attempts++ {
		ctx, cancel := context.WithTimeout(y.Context(), 5*time.Second)
		count, err := advance.Do(ctx, through.target, bytes.Repeat([]byte{1}, size), key)
		cancel()
		if err == nil {
			y.count = count
			return
		}
		require.Less(y, attempts, 60, err)
		time.Sleep(500 * time.Millisecond)
	}
}

// probe returns whether /readyz passes, and whether the response has the header of a member that is behind.
func (s *stall) probe() (isReady, isBehind bool, text string) {
	w := httptest.NewRecorder()
	s.server.handler().ServeHTTP(w, httptest.NewRequest("GET", "/raft/readyz?witness=true", nil))
	return w.Code == http.StatusOK, w.Header().Get(behindHeader) != "", w.Body.String()
}

// listener is a watch or a feed.
type listener struct {
	name  string
	count atomic.Int64
	ended atomic.Pointer[error]
}

func (l *listener) note(count int, err error) {
	if err != nil {
		l.ended.Store(&err)
	} else {
		l.count.Store(int64(count))
	}
}

func (l *listener) err() error {
	if err := l.ended.Load(); err != nil {
		return *err
	}
	return nil
}

// listen starts a watch and a feed on each of the machines, except on a witness.
func (y *yard) listen(stalls ...*stall) (all []*listener) {
	for _, s := range stalls {
		if s.peer.Priority == raft.Witness {
			continue
		}
		watch, feed := &listener{name: "the watch on " + string(s.peer.ID)}, &listener{name: "the feed on " + string(s.peer.ID)}
		feed.count.Store(int64(y.count))
		go func() {
			for count, err := range mileage.Watch(y.Context(), s.target, struct{}{}) {
				watch.note(count, err)
			}
		}()
		go func() {
			for batch, err := range mileages.Follow(y.Context(), s.target, "", "") {
				for _, event := range batch.Events {
					feed.note(event.Value, nil)
				}
				if err != nil {
					feed.note(0, err)
				}
			}
		}()
		all = append(all, watch, feed)
	}
	time.Sleep(time.Second)
	return all
}

// assertCurrent checks that the listeners are open, and have seen the write with the given count.
func (y *yard) assertCurrent(listeners []*listener, count int) {
	y.Helper()
	for _, l := range listeners {
		assert.NoError(y, l.err(), l.name)
		assert.GreaterOrEqual(y, int(l.count.Load()), count, "%s is silent", l.name)
	}
}

// expectReady probes the machines until the function that it returns is called. Each must stay ready, and unless mayLag is set,
// must not say that it is behind.
func (y *yard) expectReady(mayLag bool, stalls ...*stall) (stop func()) {
	ctx, cancel := context.WithCancel(y.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ; ctx.Err() == nil; time.Sleep(300 * time.Millisecond) {
			for _, s := range stalls {
				isReady, isBehind, text := s.probe()
				if !assert.True(y, isReady, "%s is not ready: %s", s.peer.ID, text) ||
					!assert.True(y, mayLag || !isBehind, "%s says that it is behind", s.peer.ID) {
					return
				}
			}
		}
	}()
	stop = func() {
		cancel()
		<-done
	}
	y.Cleanup(stop)
	return stop
}
