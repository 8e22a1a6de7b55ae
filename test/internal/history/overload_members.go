package history

import (
	"context"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// This file has the members and the calls of [PlayOverload].

const (
	slowCommand  = "scan"
	quickCommand = "put"
	hangTimeout  = 15 * time.Second
)

// manyCommands names further slow commands.
var manyCommands = strings.Split("abcdefghijklmnopqrst", "")

type job struct {
	ID    int
	Takes time.Duration
}

// runCounts counts how often the members have run each job, in trials or not.
type runCounts struct {
	mu   sync.Mutex
	byID map[int]int
}

// add adds n to the count of a job, and returns the sum.
func (c *runCounts) add(id, n int) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byID == nil {
		c.byID = map[int]int{}
	}
	c.byID[id] += n
	return c.byID[id]
}

// workMember is one member. All fields but Peer are replaced at each start.
type workMember struct {
	raft.Peer
	node    *node.Node
	link    transport.Transport
	probes  http.Handler
	program workProgram
	// killed is closed to end the command that is running, as the end of a process would.
	killed chan struct{}
}

func (r *overloadRun) full() []*workMember {
	return filter(r.members, func(m *workMember) bool { return m.Priority != raft.Witness })
}

func (r *overloadRun) newProgram(m *workMember) workProgram {
	// The entries of earlier operations take no time in a replay, as if a snapshot covered them.
	killed, replayed := make(chan struct{}), time.Now().Add(-hangTimeout)
	m.killed = killed
	spend := func(d time.Duration) {
		select {
		case <-time.After(d):
		case <-killed:
		}
	}
	work := func(e raft.Entry, j job) {
		r.runs.add(j.ID, 1)
		if j.Takes > 0 && e.Time.After(replayed) {
			spend(j.Takes)
		}
	}
	switch r.machine {
	case Plain:
		return &plainWork{work: work}
	case Durable:
		return &durableWork{plainWork{work: work}, func() { spend(time.Millisecond + time.Duration(r.slowSync.Load())) }}
	}
	return newTypedWork(r.atomic, work)
}

func (r *overloadRun) start(m *workMember) {
	r.logf("start %s", m.ID)
	m.link, m.program = r.network.Transport(m.Addr), r.newProgram(m)
	o := node.Options{ID: m.ID, Dir: filepath.Join(r.dir, string(m.ID)), Transport: m.link, Logger: r.logger,
		Witness: m.Priority == raft.Witness, StateMachine: m.program.machine(), HangTimeout: hangTimeout}
	for _, other := range r.members {
		o.Peers = append(o.Peers, other.Peer)
	}
	n, err := node.Start(o)
	if err != nil {
		panic(err) // these histories have no faults of disks
	}
	m.node, m.probes = n, admin.Handler(n)
}

func (r *overloadRun) kill(m *workMember) {
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	r.unlocked(func() {
		// The errors only say that the member was given no time.
		_, _ = m.link.Close(), m.node.Stop(ended)
		<-m.node.Done()
		close(m.killed)
		_ = m.node.Stop(context.Background())
	})
}

func (m *workMember) isLive() bool {
	w := httptest.NewRecorder()
	m.probes.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/healthz", nil))
	return w.Code == http.StatusOK
}

func (m *workMember) warnsOfOverload() bool {
	return slices.ContainsFunc(m.node.Health().Warnings, func(f node.Finding) bool { return f.Kind == "overloaded" })
}

// workCall is one call of a command.
type workCall struct {
	job
	via       raft.PeerID
	submitted bool
	ended     bool
	err       error
}

func (r *overloadRun) newCall(m *workMember, takes time.Duration) *workCall {
	c := &workCall{job: job{len(r.calls), takes}, via: m.ID}
	r.calls = append(r.calls, c)
	return c
}

// call begins a call of Do or Apply. See [crowd] for the last two arguments.
func (r *overloadRun) call(m *workMember, name string, takes, patience time.Duration, unannounced bool) *workCall {
	c, n, program := r.newCall(m, takes), m.node, m.program
	r.spawn(func() {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		if unannounced && !r.Excuse(checkers.PlainCommands, r.machine != Typed) {
			ctx = withoutDeadline{ctx}
		}
		var err error
		r.unlocked(func() { err = program.do(ctx, n, name, c.job) })
		c.ended, c.err = true, err
	})
	return c
}

// withoutDeadline is a context that ends without notice, like that of a request whose client hangs up.
type withoutDeadline struct{ context.Context }

// Deadline implements context.Context.
func (withoutDeadline) Deadline() (time.Time, bool) { return time.Time{}, false }

// submitFunc is the type of Node.Submit.
type submitFunc func(cmd []byte, done func(node.Result, error), opts ...node.ApplyOption)

func (r *overloadRun) submit(m *workMember, takes time.Duration, send submitFunc) *workCall {
	c := r.newCall(m, takes)
	c.submitted = true
	send(m.program.encode(c.job), func(_ node.Result, err error) {
		r.mu.Lock()
		defer r.mu.Unlock()
		c.ended, c.err = true, err
	})
	return c
}
