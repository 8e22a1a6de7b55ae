package typed_test

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

// stock has a field of each kind that a trial undoes.
type stock struct {
	Orders int
	Items  typed.Map[int, int]
	Sold   typed.Log[int]
	Recent []int `codec:",small"`
}

// steadyLoad sends keyed commands at random times, whether or not earlier ones have returned. Callers that wait for their
// answers would move in step, and so leave few entries in flight at a trial.
type steadyLoad struct {
	roundTrip time.Duration
	perSecond int
	// updates is how many entries of a Map each command changes.
	updates int
	// delivers adds a consumer of the events, whose progress is nearly always in flight too.
	delivers bool
}

func (l steadyLoad) String() string {
	return fmt.Sprintf("rtt=%v/rate=%d/updates=%d/delivers=%t", l.roundTrip, l.perSecond, l.updates, l.delivers)
}

// run sends count commands to the leader of three members. It returns how often the leader has run each command, and the
// 99th percentile of their latency in round trips. It calls begin once the group is ready.
func (l steadyLoad) run(tb testing.TB, count int, begin func(), opts ...typed.Option) (runs, p99 float64) {
	var calls atomic.Int64
	app := typed.New[stock](opts...)
	order := typed.Command(app, "order", func(s *stock, e raft.Entry, first int) (int, error) {
		calls.Add(1)
		for i := range l.updates {
			_ = s.Items.Update((first+i*499)%10_000, func(n *int) error { *n++; return nil })
		}
		s.Orders++
		s.Sold.Append(e, "", first)
		s.Recent = append(s.Recent[len(s.Recent)/8:], first)
		return s.Orders, nil
	})
	if l.delivers {
		sold := typed.Feed(app, "sold", func(s *stock) *typed.Log[int] { return &s.Sold })
		sold.Deliver("billing", func(context.Context, string, []typed.Event[int]) error { return nil })
	}
	nodes := l.start(tb, app)
	leader := nodes[must(nodes["n1"].WaitLeader(tb.Context())).ID]
	must(leader.Apply(tb.Context(), nil))
	// Commands that arrive while a new group still exchanges its first messages take longer.
	time.Sleep(10 * l.roundTrip)
	begin()

	r, latencies, due := rand.New(rand.NewPCG(1, 2)), make([]time.Duration, count), time.Now()
	var callers sync.WaitGroup
	for i := range count {
		due = due.Add(time.Duration(r.ExpFloat64() * float64(time.Second) / float64(l.perSecond)))
		time.Sleep(time.Until(due))
		first := r.IntN(10_000)
		callers.Go(func() {
			begun := time.Now()
			must(order.Do(tb.Context(), leader, first, typed.Key(strconv.Itoa(i))))
			latencies[i] = time.Since(begun)
		})
	}
	callers.Wait()
	for _, n := range nodes {
		must(n.Read(tb.Context()))
	}
	slices.Sort(latencies)
	const followers = 2
	return float64(calls.Load())/float64(count) - followers, float64(latencies[count*99/100]) / float64(l.roundTrip)
}

func (l steadyLoad) start(tb testing.TB, app *typed.App[stock]) map[raft.PeerID]*node.Node {
	network, nodes := transport.NewNetwork(1), map[raft.PeerID]*node.Node{}
	peers := []raft.Peer{{ID: "n1", Addr: "n1:1"}, {ID: "n2", Addr: "n2:1"}, {ID: "n3", Addr: "n3:1"}}
	for _, p := range peers {
		for _, to := range peers {
			network.SetLink(p.Addr, to.Addr, transport.Link{DelayMin: l.roundTrip / 2, DelayMax: l.roundTrip / 2})
		}
		link, store := network.Transport(p.Addr), must(logmanager.OpenMemory(logmanager.SegmentOptions{Peer: p.ID}))
		n := must(node.Start(node.Options{ID: p.ID, Peers: peers, Transport: link, StateMachine: app.NewMachine(),
			Store: store, Snapshots: must(snapshot.OpenMemory(snapshot.Options{Peer: p.ID, Group: "default"})), Logger: slog.New(slog.DiscardHandler)}))
		tb.Cleanup(func() {
			_ = n.Stop(context.Background())
			_ = link.Close()
			_ = store.Close()
		})
		nodes[p.ID] = n
	}
	return nodes
}

var steadyLoads = []steadyLoad{
	{2 * time.Millisecond, 2000, 1, false}, {2 * time.Millisecond, 2000, 20, false},
	{40 * time.Millisecond, 200, 1, false}, {40 * time.Millisecond, 2000, 1, false}, {40 * time.Millisecond, 2000, 20, false},
	{2 * time.Millisecond, 2000, 1, true}, {40 * time.Millisecond, 200, 1, true},
}

func TestLeaderRunsACommandTwiceUnderSteadyArrivals(t *testing.T) {
	slow.Test(t)
	for _, l := range steadyLoads {
		t.Run(l.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				runs, p99 := l.run(t, 1000, func() {})
				require.Equal(t, 2.0, runs)
				require.LessOrEqual(t, p99, 1.3)
			})
		})
	}
}
