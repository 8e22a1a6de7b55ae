package ownership

import (
	"context"
	"errors"
	"flag"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/hosttest/fleet"
	"github.com/jraft-go/jraft/internal/test/logtest"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/placement"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/transport/grpctransport"
	"github.com/jraft-go/jraft/transport/tcptransport"
	"github.com/jraft-go/jraft/typed"
)

// notes is a typed state that keeps its arguments, and returns its own memory.
type notes struct {
	Last   []string `codec:",small"`
	ByName typed.Map[string, note]
	Added  typed.Log[[]string]
}

type note struct {
	Name  string
	Words []string
}

type notesApp struct {
	*typed.App[notes]
	add       *typed.CommandOf[[]string, []string]
	last      *typed.QueryOf[struct{}, []string]
	feed      *typed.FeedOf[[]string]
	delivered atomic.Int64
}

func newNotesApp(o *owner) *notesApp {
	a := &notesApp{App: typed.New[notes]()}
	index := typed.Index[string](a.App, "name", func(s *notes) *typed.Map[string, note] { return &s.ByName }, "Name")
	a.add = typed.Command(a.App, "add", func(s *notes, e raft.Entry, words []string) ([]string, error) {
		s.Last = words
		s.Added.Append(e, "", words)
		stored := note{"first", slices.Clone(words)}
		s.ByName.Set("a", stored)
		o.take("typed.Map.Set", stored)
		return s.Last, nil
	})
	a.last = typed.Query(a.App, "last", func(s *notes, _ struct{}) ([]string, error) {
		stored, _ := s.ByName.Get("a")
		o.take("typed.Map.Get", stored)
		all := typed.Range[string]{}
		page, errOfPage := s.ByName.Page(all, "", 10)
		o.take("typed.Map.Page", page)
		list, errOfList := s.ByName.List(all, "", 10)
		o.take("typed.Map.List", list)
		page, errOfIndexPage := index.Page(s, all, "", 10)
		o.take("typed.IndexOf.Page", page)
		list, errOfIndexList := index.List(s, all, "", 10)
		o.take("typed.IndexOf.List", list)
		return s.Last, errors.Join(errOfPage, errOfList, errOfIndexPage, errOfIndexList)
	})
	a.feed = typed.Feed(a.App, "added", func(s *notes) *typed.Log[[]string] { return &s.Added })
	deliver := func(name string) func(context.Context, string, []typed.Event[[]string]) error {
		return func(_ context.Context, _ string, events []typed.Event[[]string]) error {
			a.delivered.Add(int64(len(events)))
			o.take(name, events)
			return nil
		}
	}
	a.feed.Deliver("parts", deliver("typed.FeedOf.Deliver"))
	a.feed.DeliverWhole("whole", deliver("typed.FeedOf.DeliverWhole"))
	return a
}

// use sends one command twice with the same key, and reads its effects.
func (a *notesApp) use(t *testing.T, o *owner, to typed.Target, key string) {
	ctx, want := inMinute(t), []string{"some", key}
	delivered := a.delivered.Load()
	for range 2 {
		words := slices.Clone(want)
		got, err := a.add.Do(ctx, to, words, typed.Key(key))
		require.NoError(t, err)
		require.Equal(t, want, got)
		o.take("typed.CommandOf.Do", got, words)
		got, err = a.last.Do(ctx, to, struct{}{})
		require.NoError(t, err)
		require.Equal(t, want, got)
		o.take("typed.QueryOf.Do", got)
		for got, err := range a.last.Watch(ctx, to, struct{}{}) {
			require.NoError(t, err)
			o.take("typed.QueryOf.Watch", got)
			break
		}
		for batch, err := range a.feed.Follow(ctx, to, "", "") {
			require.NoError(t, err)
			o.take("typed.FeedOf.Follow", batch)
			break
		}
	}
	time.Sleep(3 * time.Second)
	require.Equal(t, delivered+2, a.delivered.Load())
}

func usePilots(t *testing.T, o *owner) {
	g, app := newGroup(t, o), newNotesApp(o)
	var pilots []*autopilot.Pilot
	for _, id := range []raft.PeerID{"a", "b", "c"} {
		member := g.options(id)
		member.StateMachine, member.Transport = app.NewMachine(), g.network.Transport(peers(id)[0].Addr)
		defer member.Transport.Close()
		options := autopilot.Options{Seeds: []string{"a:1", "b:1", "c:1"}, Expect: 3, Admit: autopilot.AdmitAll}
		name, start := "autopilot.Launch", autopilot.Launch
		if id == "c" {
			name, start = "autopilot.Start", autopilot.Start
		}
		p, err := start(inMinute(t), member, options)
		require.NoError(t, err)
		defer p.Stop(context.Background())
		o.take(name, member.Labels, options.Seeds)
		pilots = append(pilots, p)
	}
	for _, p := range pilots {
		n, err := p.Wait()
		require.NoError(t, err)
		o.watch(t, n)
	}
	for _, p := range pilots {
		id := p.Node().Status().ID
		app.use(t, o, p.Node(), string(id))
		require.Equal(t, string(id), p.Node().Status().Configuration.Description(id).Labels["name"])
	}
}

func (o *owner) watchHost(t *testing.T, h *node.Host) {
	poll(t, h.Done(), func() {
		o.take("node.Host.Health", h.Health())
		o.take("node.Host.Metrics", h.Metrics())
		for n := range h.Groups() {
			o.take("node.Node.Status", n.Status())
		}
	})
}

func useHosts(t *testing.T, o *owner) {
	f := fleet.New(t)
	f.BeforeReplica = func(_ raft.PeerID, options *node.Options, _ *fleet.State) error {
		given := options.Peers
		options.Peers = slices.Clone(given)
		o.take("admin.Replicas.Start", given)
		return nil
	}
	all := []raft.PeerID{"a", "b", "c", "d"}
	f.Boot(all...)
	for _, id := range all {
		o.watchHost(t, f.Process(id).Host)
	}
	for _, id := range all[:3] {
		options := node.Options{Group: "g", Peers: f.Peers(all[:3]...), Bootstrap: node.BootstrapIfEmpty, StateMachine: &fleet.State{},
			Labels: map[string]string{"name": string(id)}}
		_, err := f.Process(id).Start(options)
		require.NoError(t, err)
		o.take("node.Host.Start", options.Peers, options.Labels)
	}
	time.Sleep(10 * time.Second)
	require.NoError(t, f.Apply("g", "first"))

	c, ctx := f.Operator(all...), inMinute(t)
	plan, err := c.Move(ctx, "g", "a", "d")
	require.NoError(t, err)
	require.NoError(t, c.Run(ctx, plan, func(p placement.Progress) { o.take("placement.Cluster.Run", &p) }))
	o.take("placement.Cluster.Move", plan)
	for name, makePlan := range map[string]func() (placement.Plan, error){
		"Rebalance":        func() (placement.Plan, error) { return c.Rebalance(ctx) },
		"RebalanceLeaders": func() (placement.Plan, error) { return c.RebalanceLeaders(ctx) },
		"Drain":            func() (placement.Plan, error) { return c.Drain(ctx, "b") },
		"DrainLeaders":     func() (placement.Plan, error) { return c.DrainLeaders(ctx, "b") },
		"Retire":           func() (placement.Plan, error) { return c.Retire(ctx, "b") },
		"Replicate":        func() (placement.Plan, error) { return c.Replicate(ctx, 3) },
		"DeleteGroup":      func() (placement.Plan, error) { return c.DeleteGroup(ctx, "g") },
	} {
		for range 2 {
			plan, err := makePlan()
			require.NoError(t, err, name)
			o.take("placement.Cluster."+name, plan)
		}
	}
	require.NoError(t, f.Apply("g", "second"))
	commands, err := f.Read("d", "g")
	require.NoError(t, err)
	require.Equal(t, []string{"first", "second"}, commands)
	require.Equal(t, all[1:], f.Holders("g"))

	f.Kill("c") // gives the health of the others some findings
	time.Sleep(5 * time.Second)
	require.NoError(t, f.Apply("g", "third"))
}

func useCluster(t *testing.T, o *owner) {
	network, dir, app := transport.NewNetwork(1), t.TempDir(), newNotesApp(o)
	var processes []*cluster.Cluster
	for _, p := range peers("a", "b", "c") {
		link := network.Transport(p.Addr)
		defer link.Close()
		options := cluster.Options{
			Seeds: []string{"a:1", "b:1", "c:1"}, Admit: autopilot.AdmitAll, Labels: map[string]string{"name": string(p.ID)},
			Configure: func(_ string, group *node.Options) { o.take("cluster.Options.Configure", group.Peers, group.Labels) },
		}
		host := node.HostOptions{ID: p.ID, Dir: filepath.Join(dir, string(p.ID)), Transport: link, Logger: logtest.Logger(t)}
		c, err := cluster.Start(inMinute(t), host, app.App, options)
		require.NoError(t, err)
		defer c.Stop(context.Background())
		o.take("cluster.Start", options.Seeds, options.Labels)
		o.watchHost(t, c.Host())
		processes = append(processes, c)
	}
	require.NoError(t, processes[0].Create(inMinute(t), "g"))
	for _, c := range processes {
		app.use(t, o, c.Group("g"), string(c.Host().ID()))
	}
	network.Partition([]string{"c:1"}) // gives the health some findings
	time.Sleep(5 * time.Second)
	for range 2 {
		names, err := processes[0].Groups(inMinute(t))
		require.NoError(t, err)
		require.Equal(t, []string{"g"}, names)
		o.take("cluster.Cluster.Groups", names)
		health, err := processes[0].Health(inMinute(t))
		require.NoError(t, err)
		require.NotEmpty(t, health.Problems)
		o.take("cluster.Cluster.Health", health)
	}
}

// useService calls the functions of package service that need no member.
func useService(t *testing.T, o *owner) {
	defaults := service.Config{Node: node.Options{Labels: map[string]string{"name": "a"}}}
	for range 2 {
		_, header, _ := service.Status(raft.ErrBusy)
		o.take("service.Status", header)
		c := service.Flags(flag.NewFlagSet("", flag.ContinueOnError), defaults)
		o.take("service.Flags", c.Node.Labels)
	}
}

func useTransports(t *testing.T, o *owner) {
	tcp, err := tcptransport.Listen("127.0.0.1:0", tcptransport.WithLogger(logtest.Logger(t)))
	require.NoError(t, err)
	defer tcp.Close()
	grpc, err := grpctransport.Listen("127.0.0.1:0", grpctransport.WithLogger(logtest.Logger(t)))
	require.NoError(t, err)
	defer grpc.Close()
	for range 2 {
		kept := []raft.Peer{{ID: "a", Addr: tcp.Addr()}}
		tcp.KeepConnected("g", kept)
		o.take("tcptransport.Transport.KeepConnected", kept)
		o.take("tcptransport.Transport.Stats", tcp.Stats())
		kept = []raft.Peer{{ID: "a", Addr: grpc.Addr()}}
		grpc.KeepConnected("g", kept)
		o.take("grpctransport.Transport.KeepConnected", kept)
		o.take("grpctransport.Transport.Stats", grpc.Stats())
	}
}

func useRafttest(t *testing.T, o *owner) {
	machine := func() fsm.StateMachine { return &counter{owner: o} }
	buffer := make([]byte, 1)
	commands := rafttest.WithCommands(func(r *rand.Rand) []byte {
		buffer[0] = byte(r.Uint32())
		return buffer
	})
	rafttest.Simulate(t, 1, machine, commands)
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 3, machine, commands, rafttest.WithOptions(func(options *node.Options) {
			given := options.Peers
			options.Peers = slices.Clone(given)
			o.take("rafttest.WithOptions", given)
		}))
		for range 60 {
			g.Apply([]byte("add"))
		}
		g.Crash("n1")
		g.Restart("n1")
		g.SameState()
	})
}
