package service

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/client"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/transport"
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
	t       *testing.T
	durable bool
	dir     string
	network *transport.Network
	nodes   [3]atomic.Pointer[node.Node]
	tables  [3]*table
	full    [3]atomic.Bool
	// byRequest makes the route use ByRequest, with another command for each attempt.
	byRequest bool
	attempts  atomic.Int64
}

func newTables(t *testing.T, durable bool, running int) *tables {
	g := &tables{t: t, durable: durable, dir: t.TempDir(), network: transport.NewNetwork(1)}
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
	if !g.durable || g.tables[i] == nil {
		g.tables[i] = &table{}
	}
	p := peerNumber(i)
	o := node.Options{ID: p.ID, Dir: filepath.Join(g.dir, string(p.ID)), Peers: []raft.Peer{peerNumber(0), peerNumber(1), peerNumber(2)},
		Transport: g.network.Transport(p.Addr), StateMachine: g.tables[i], Logger: quiet, ElectionTimeout: 3 * time.Second}
	o.Snapshot.Entries, o.Snapshot.TrailingEntries = 25, -1
	if g.durable {
		o.StateMachine = storedTable{g.tables[i], &g.full[i]}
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
	return fault == crash && g.durable
}

func (g *tables) server(i int) http.Handler {
	s := &Server{streams: g.t.Context(), config: Config{RequestTimeout: 5 * time.Second}}
	route := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		command := []byte(r.URL.Path)
		if g.byRequest {
			command = fmt.Append(command, "\n", g.attempts.Add(1))
		}
		result, err := node.Result{}, errStarting
		if n := g.nodes[i].Load(); n != nil {
			result, err = n.Apply(r.Context(), command, Once(r, "ann"))
		}
		Reply(w, result.Value, err)
	})
	if g.byRequest {
		route = ByRequest(route)
	}
	s.routes.Store(new(http.Handler(route)))
	return s.handler()
}

// Requests and answers are lost or come minutes late, while members restart, crash, are cut off and lack room. With odd
// seeds one member starts late. A seed fixes the faults, but not
// the client's jitter, so a replay takes several runs. With every fourth seed, retries are recognized by their requests.
func TestRetriesUnderFaults(t *testing.T) {
	slow.Test(t)
	for _, machine := range []string{"plain", "durable"} {
		for seed := range *retrySeeds {
			t.Run(fmt.Sprint(machine, "/seed=", seed), func(t *testing.T) {
				bubble.Test(t, func(t *testing.T) { playRetries(t, seed, machine == "durable") })
			})
		}
	}
}

func playRetries(t *testing.T, seed uint64, durable bool) {
	replay := fmt.Sprintf("replay: go test ./service -run '%s$' -retry-seeds %d -count 20", t.Name(), seed+1)
	g, chance := newTables(t, durable, 3-int(seed%2)), rand.New(rand.NewPCG(seed, 0))
	if seed%4 == 2 {
		g.byRequest = true
	}
	way := &unreliable{chance: rand.New(rand.NewPCG(seed, 1)), servers: map[string]http.Handler{"n0": g.server(0), "n1": g.server(1), "n2": g.server(2)}}
	members := client.New("http://n0", "http://n1", "http://n2")
	members.Base = way

	const writes = 70
	var callers sync.WaitGroup
	var positions [writes]int
	var errs [writes]error
	for i := range writes {
		callers.Go(func() {
			time.Sleep(time.Duration(i/2) * 2 * time.Second)
			positions[i], errs[i] = client.Call[int](t.Context(), &http.Client{Transport: members}, "POST", fmt.Sprint("/", i), nil)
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
		rows, err := node.Query(ctx, g.nodes[member].Load(), g.tables[member].all)
		require.NoError(t, err, replay)
		require.Len(t, slices.Compact(slices.Sorted(slices.Values(rows))), len(rows), "a write was applied twice; "+replay)
		unanswered := 0
		for i, err := range errs {
			position := slices.Index(rows, fmt.Sprint("/", i))
			switch failure, _ := errors.AsType[*client.StatusError](err); {
			case err == nil:
				require.Equal(t, position, positions[i], "the result of write %d; %s", i, replay)
			case failure != nil && failure.Changed == "yes":
				require.True(t, lostResults && position >= 0, "write %d: %v; %s", i, err, replay)
			case errors.Is(err, client.ErrNotApplied):
				require.Negative(t, position, "write %d: %v; %s", i, err, replay)
				unanswered++
			default:
				require.NotContains(t, err.Error(), raft.ErrKeyReused.Error(), "the retry of write %d; %s", i, replay)
				unanswered++
			}
		}
		require.Less(t, unanswered, writes/4, "%v; %s", errors.Join(errs[:]...), replay)
	}
}

func TestAKeyKeepsItsResultAndIsNeverCalledUnchanged(t *testing.T) {
	slow.Test(t)
	for running := 2; running <= 3; running++ {
		bubble.Test(t, func(t *testing.T) {
			g := newTables(t, true, running)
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

func TestARouteThatIgnoresItsKeyGetsOneWarning(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		plain, notes := rafttest.New(t, 1, func() fsm.StateMachine { return &table{} }), rafttest.New(t, 1, bulletins.NewMachine)
		ignoring := func(w http.ResponseWriter, r *http.Request) {
			result, err := plain.Node("n1").Apply(r.Context(), []byte("row"))
			Reply(w, result.Value, err)
		}
		mux := http.NewServeMux()
		mux.HandleFunc("POST /ignoring/{id}", ignoring)
		mux.HandleFunc("POST /keyless", ignoring)
		mux.HandleFunc("POST /declared", Idempotent(ignoring))
		mux.HandleFunc("POST /once", func(w http.ResponseWriter, r *http.Request) {
			result, err := plain.Node("n1").Apply(r.Context(), []byte("row"), Once(r, ""))
			Reply(w, result.Value, err)
		})
		mux.HandleFunc("POST /typed", Idempotent(func(w http.ResponseWriter, r *http.Request) {
			result, err := pinNote.Do(r.Context(), notes.Node("n1"), "note")
			Reply(w, result, err)
		}))
		var log bytes.Buffer
		s := &Server{streams: t.Context()}
		s.config.Node.Logger = slog.New(slog.NewTextHandler(&log, nil))
		s.routes.Store(new(http.Handler(mux)))
		for _, path := range []string{"/ignoring/1", "/ignoring/2", "/keyless", "/declared", "/once", "/typed"} {
			w, r := httptest.NewRecorder(), httptest.NewRequest("POST", path, nil)
			if path != "/keyless" {
				r.Header = http.Header{"Idempotency-Key": {"k"}, retryHeader: {"true"}}
			}
			s.handler().ServeHTTP(w, r)
			require.Equal(t, 200, w.Code, path)
		}
		require.Equal(t, 1, strings.Count(log.String(), "\n"), log.String())
		require.Regexp(t, `service.Once.*service.Idempotent.*route="POST /ignoring/{id}"`, log.String())
	})
}

func TestOneFullDatabaseFailsNoWriteThroughAnotherMember(t *testing.T) {
	slow.Test(t)
	bubble.Test(t, func(t *testing.T) {
		g := newTables(t, true, 3)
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
