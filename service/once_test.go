package service

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/client"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

var retrySeeds = flag.Uint64("retry-seeds", 4, "how many seeds TestRetriesUnderFaults plays with each state machine")

// table is a plain state machine. A command adds its first line as a row, and its result is the row's position.
type table struct {
	mu      sync.Mutex
	rows    []string
	applied raft.Index
}

func (m *table) Apply(e raft.Entry) any {
	m.mu.Lock()
	defer m.mu.Unlock()
	row, _, _ := strings.Cut(string(e.Data), "\n")
	m.rows, m.applied = append(m.rows, row), e.Index
	return len(m.rows) - 1
}

func (m *table) Snapshot() (fsm.Saver, error) {
	b, err := json.Marshal(m.rows)
	return fsm.Bytes(b), err
}

func (m *table) Restore(r fsm.SnapshotReader) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.rows, m.applied = nil, r.Meta().Last.Index
	return json.NewDecoder(r).Decode(&m.rows)
}

func (m *table) all() ([]string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.rows), nil
}

// storedTable is a table that outlives its member, on a disk that can be full.
type storedTable struct {
	*table
	full *atomic.Bool
}

func (m storedTable) Applied() (raft.Index, error) { return m.applied, nil }

func (m storedTable) ApplyBatch(b *fsm.Batch) error {
	if m.full.Load() {
		return raft.ErrDiskFull
	}
	for i, e := range b.Entries {
		b.SetResult(i, m.Apply(e))
	}
	return nil
}

// tables is a group of three members, each with a table.
type tables struct {
	t *testing.T
	// machine is "plain", "durable" or "typed".
	machine   string
	dir       string
	network   *transport.Network
	nodes     [3]atomic.Pointer[node.Node]
	tables    [3]*table
	full      [3]atomic.Bool
	attempts  atomic.Int64
	snapshots snapshot.Policy
}

func newTables(t *testing.T, machine string, running int) *tables {
	return newTablesWith(t, machine, running, snapshot.Policy{Entries: 25, TrailingEntries: -1})
}

func newTablesWith(t *testing.T, machine string, running int, snapshots snapshot.Policy) *tables {
	g := &tables{t: t, machine: machine, snapshots: snapshots, dir: t.TempDir(), network: transport.NewNetwork(1)}
	t.Cleanup(func() {
		for i := range g.nodes {
			g.stop(i)
		}
	})
	for i := range running {
		g.start(i)
	}
	time.Sleep(30 * time.Second)
	return g
}

func (g *tables) start(i int) {
	if g.machine != "durable" || g.tables[i] == nil {
		g.tables[i] = &table{}
	}
	p := peerNumber(i)
	o := node.Options{ID: p.ID, Dir: filepath.Join(g.dir, string(p.ID)), Peers: []raft.Peer{peerNumber(0), peerNumber(1), peerNumber(2)},
		Transport: g.network.Transport(p.Addr), StateMachine: g.tables[i], Logger: quiet, ElectionTimeout: 3 * time.Second}
	o.Snapshot = g.snapshots
	switch g.machine {
	case "durable":
		o.StateMachine = storedTable{g.tables[i], &g.full[i]}
	case "typed":
		o.StateMachine = tableApp.NewMachine()
	}
	n, err := node.Start(o)
	require.NoError(g.t, err)
	g.nodes[i].Store(n)
}

func (g *tables) stop(i int) {
	if n := g.nodes[i].Swap(nil); n != nil {
		require.NoError(g.t, n.Stop(context.Background()))
		require.NoError(g.t, g.network.Transport(peerNumber(i).Addr).Close())
	}
}

// strike lets a fault hit a member for a while. It reports whether the member may have lost results.
func (g *tables) strike(chance *rand.Rand) (lostResults bool) {
	i, fault := chance.IntN(3), chance.IntN(4)
	const restart, crash, cut, fill = 0, 1, 2, 3
	if fault == crash || fault == cut {
		g.network.Partition([]string{peerNumber(i).Addr})
	}
	g.full[i].Store(fault == fill)
	time.Sleep(time.Duration(chance.IntN(12)) * time.Second)
	if fault == restart || fault == crash {
		g.stop(i)
		if fault == crash {
			require.NoError(g.t, os.RemoveAll(filepath.Join(g.dir, string(peerNumber(i).ID), "session-results")))
		}
		g.start(i)
	}
	g.network.Heal()
	g.full[i].Store(false)
	return fault == crash && g.machine == "durable"
}

// routeRows has the routes of a history, each with the suffixes of the rows that it adds. All but the first two pass no key.
var routeRows = map[string][]string{
	"scoped": {""}, "by-request": {""}, "keyless": {""}, "in-order": {"/1", "/2", "/3"}, "side-by-side": {"/1", "/2", "/3"},
	"refused": {refusedRow}, "bulk": bulkRows, "pipeline": bulkRows,
}

var bulkRows = []string{"/1", "/2", "/3", "/4", "/5"}

// add sends one command of the route that the request's path begins with.
func (g *tables) add(n *node.Node, r *http.Request, row string) (int, error) {
	var key typed.DoOption
	var once []node.ApplyOption
	switch {
	case strings.HasPrefix(row, "/by-request/"):
		row = fmt.Sprint(row, "\n", g.attempts.Add(1))
		fallthrough
	case strings.HasPrefix(row, "/scoped/"):
		key, once = Key(r, "ann"), append(once, Once(r, "ann"))
	}
	if g.machine == "typed" {
		return addRow.Do(r.Context(), n, row, key)
	}
	result, err := n.Apply(r.Context(), []byte(row), once...)
	position, _ := result.Value.(int)
	return position, err
}

// serve runs one of the routeRows, and replies with the positions of its rows.
func (g *tables) serve(n *node.Node, w http.ResponseWriter, r *http.Request) {
	route := strings.Split(r.URL.Path, "/")[1]
	suffixes := routeRows[route]
	if route == "bulk" || route == "pipeline" {
		g.serveBulk(n, w, r, route)
		return
	}
	positions, errs := make([]int, len(suffixes)), make([]error, len(suffixes))
	var commands sync.WaitGroup
	for i, suffix := range suffixes {
		commands.Go(func() {
			if route == "side-by-side" {
				time.Sleep(rand.N(time.Millisecond))
			}
			positions[i], errs[i] = g.add(n, r, r.URL.Path+suffix)
		})
		if route != "side-by-side" {
			commands.Wait()
			if errs[i] != nil {
				break
			}
		}
	}
	commands.Wait()
	Reply(w, positions, cmp.Or(errs...))
}

// serveBulk submits all its rows, whatever becomes of each. In every other attempt, one row has too little time.
func (g *tables) serveBulk(n *node.Node, w http.ResponseWriter, r *http.Request, route string) {
	submit := n.SubmitWait
	if route == "pipeline" {
		session, err := n.NewSession(r.Context())
		if err != nil {
			Reply(w, 0, err)
			return
		}
		defer session.Close(r.Context())
		submit = session.Submit
	}
	positions, errs, unlucky := make([]int, len(bulkRows)), make([]error, len(bulkRows)), rand.N(2*len(bulkRows))
	var pending sync.WaitGroup
	for i, suffix := range bulkRows {
		patience := time.Minute
		if i == unlucky {
			patience = 0
		}
		ctx, cancel := context.WithTimeout(r.Context(), patience)
		defer cancel()
		pending.Add(1)
		submit(ctx, g.encode(r.URL.Path+suffix), func(result node.Result, err error) {
			positions[i], errs[i] = g.decode(result, err)
			pending.Done()
		})
	}
	pending.Wait()
	Reply(w, positions, cmp.Or(errs...))
}

func (g *tables) encode(row string) []byte {
	if g.machine == "typed" {
		return addRow.Encode(row)
	}
	return []byte(row)
}

func (g *tables) decode(result node.Result, err error) (position int, _ error) {
	if err == nil && g.machine == "typed" {
		return addRow.Result(result.Value)
	}
	position, _ = result.Value.(int)
	return position, err
}

func (g *tables) server(i int) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s := &Server{streams: g.t.Context(), config: Config{RequestTimeout: 5 * time.Second}}
		if n := g.nodes[i].Load(); n != nil {
			route := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { g.serve(n, w, r) })
			if strings.HasPrefix(r.URL.Path, "/by-request/") {
				route = ByRequest(route)
			}
			s.routes.Store(new(http.Handler(route)))
		}
		s.handler().ServeHTTP(w, r)
	})
}

func (g *tables) rows(ctx context.Context, i int) ([]string, error) {
	if g.machine == "typed" {
		return allRows.Do(ctx, g.nodes[i].Load(), struct{}{})
	}
	return node.Query(ctx, g.nodes[i].Load(), g.tables[i].all)
}

// Requests and answers are lost or come minutes late, while members restart, crash, are cut off and lack room. With odd
// seeds one member starts late. A seed fixes the faults and the route of each write, but not
// the client's jitter, so a replay takes several runs. The typed program has no options.
func TestRetriesUnderFaults(t *testing.T) {
	slow.Test(t)
	for _, machine := range []string{"plain", "durable", "typed"} {
		for seed := range *retrySeeds {
			t.Run(fmt.Sprint(machine, "/seed=", seed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { playRetries(t, seed, machine) })
			})
		}
	}
}

func playRetries(t *testing.T, seed uint64, machine string) {
	replay := fmt.Sprintf("replay: go test ./service -run '%s$' -retry-seeds %d -count 20", t.Name(), seed+1)
	g, chance := newTables(t, machine, 3-int(seed%2)), rand.New(rand.NewPCG(seed, 0))
	way := &unreliable{chance: rand.New(rand.NewPCG(seed, 1)), servers: map[string]http.Handler{"n0": g.server(0), "n1": g.server(1), "n2": g.server(2)}}
	members := client.New("http://n0", "http://n1", "http://n2")
	members.Base = way
	routes := []string{"scoped", "keyless", "in-order", "side-by-side", "bulk", "pipeline", "by-request"}
	if machine == "typed" {
		routes[len(routes)-1] = "refused"
	}

	var callers sync.WaitGroup
	writes := make([]retriedWrite, 70)
	for i := range writes {
		w := &writes[i]
		w.route = routes[chance.IntN(len(routes))]
		w.path = fmt.Sprint("/", w.route, "/", i)
		callers.Go(func() {
			time.Sleep(time.Duration(i/2) * 2 * time.Second)
			w.positions, w.err = client.Call[[]int](t.Context(), &http.Client{Transport: members}, "POST", w.path, nil)
		})
	}
	if seed%2 == 1 {
		time.Sleep(20 * time.Second)
		g.start(2)
	}
	lostResults := false
	for range 6 {
		time.Sleep(5 * time.Second)
		lostResults = g.strike(chance) || lostResults
	}
	callers.Wait()
	time.Sleep(time.Minute)
	way.delayed.Wait()

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for member := range g.nodes {
		rows, err := g.rows(ctx, member)
		require.NoError(t, err, replay)
		require.Len(t, slices.Compact(slices.Sorted(slices.Values(rows))), len(rows), "a write was applied twice; "+replay)
		var unanswered []error
		for _, w := range writes {
			if !w.check(t, rows, lostResults, fmt.Sprintf("%s: %v; %s", w.path, w.err, replay)) {
				unanswered = append(unanswered, w.err)
			}
		}
		require.Less(t, len(unanswered), len(writes)/4, "%v; %s", errors.Join(unanswered...), replay)
	}
}

// retriedWrite is a call of package client, and its answer.
type retriedWrite struct {
	route, path string
	positions   []int
	err         error
}

// check compares the answer with a member's rows. It reports whether the caller has learned the outcome.
func (w retriedWrite) check(t *testing.T, rows []string, lostResults bool, about string) (isAnswered bool) {
	var positions []int
	for _, suffix := range routeRows[w.route] {
		positions = append(positions, slices.Index(rows, w.path+suffix))
	}
	isApplied := slices.Max(positions) >= 0
	if w.route == "bulk" || w.route == "pipeline" {
		applied := slices.DeleteFunc(slices.Clone(positions), func(p int) bool { return p < 0 })
		require.True(t, slices.IsSorted(applied) && slices.Equal(applied, positions[:len(applied)]), "the rows %v are no prefix; %s", positions, about)
	}
	require.False(t, w.route == "refused" && isApplied, "a refused command was not rolled back; %s", about)
	switch failure, _ := errors.AsType[*client.StatusError](w.err); {
	case w.err == nil:
		require.Equal(t, positions, w.positions, about)
	case w.route == "refused" && strings.Contains(w.err.Error(), errNoRow.Error()):
	case failure != nil && failure.Changed == "yes":
		require.True(t, lostResults && isApplied, about)
	case errors.Is(w.err, client.ErrNotApplied):
		require.False(t, isApplied, about)
		return false
	case strings.Contains(w.err.Error(), raft.ErrKeyReused.Error()):
		// A goroutine may start too late to match its command of an earlier attempt.
		require.Equal(t, "side-by-side", w.route, about)
		require.ErrorContains(t, w.err, "commands whose order varies", about)
		return false
	default:
		return false
	}
	return true
}

func TestAKeyKeepsItsResultAndIsNeverCalledUnchanged(t *testing.T) {
	slow.Test(t)
	for running := 2; running <= 3; running++ {
		synctest.Test(t, func(t *testing.T) {
			g := newTables(t, "durable", running)
			apply := func(command string, once node.ApplyOption) (node.Result, error) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				return g.nodes[0].Load().Apply(ctx, []byte(command), once)
			}
			refusal := func(_ node.Result, err error) string {
				status, _, body := Status(err)
				return fmt.Sprint(status, " ", body.Changed)
			}
			session, err := g.nodes[0].Load().NewSession(t.Context())
			require.NoError(t, err)
			key := node.OnceByKey("k", time.Time{})
			first, err := apply("row", key)
			require.NoError(t, err)
			g.stop(2)
			g.stop(0)
			g.start(0)
			again, err := apply("row", key)
			require.NoError(t, err)
			require.Equal(t, first, again)
			require.Equal(t, "422 maybe", refusal(apply("another row", key)))
			if running == 3 {
				require.Equal(t, "422 maybe", refusal(apply("row", node.OnceByKey("late", time.Now().Add(-time.Second)))))
			}

			g.stop(1)
			time.Sleep(time.Minute)
			require.Equal(t, "503 maybe", refusal(apply("row", key)))
			require.Equal(t, "503 maybe", refusal(apply("row", node.Once(session.ID(), 1))))
			require.Equal(t, "503 no", refusal(apply("row", node.OnceByKey("", time.Time{}))))
		})
	}
}

func TestOneFullDatabaseFailsNoWriteThroughAnotherMember(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		g := newTables(t, "durable", 3)
		leader := slices.IndexFunc([]int{0, 1, 2}, func(i int) bool { return g.nodes[i].Load().Status().Role == node.Leader })
		g.full[leader].Store(true)
		defer g.full[leader].Store(false)
		for i := range 20 {
			_, err := g.nodes[(leader+1)%3].Load().Apply(t.Context(), []byte("row"), node.OnceByKey(fmt.Sprint(i), time.Time{}))
			require.NoError(t, err)
			time.Sleep(10 * time.Millisecond)
		}
	})
}
