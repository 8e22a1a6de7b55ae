package history_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/operate/clusterhealth"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/test/internal/history"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

// processes is a cluster of package cluster. A DNS name lists the machines that run.
type processes struct {
	t              *testing.T
	program        history.Program
	network        *transport.Network
	dir            string
	leases         bool
	followerCommit bool
	atomic         bool     // the application lacks the option typed.NoRollback
	repeats        bool     // the network delivers some requests twice
	disks          bool     // some processes keep their states on disk
	running        sync.Map // *process, by id
	// caller encodes the commands that clients give directly to a member.
	caller *release
	trap
}

type process struct {
	*cluster.Cluster
	*release
	link   transport.Transport
	admin  http.Handler
	volume *history.Volume
}

func openCluster(t *testing.T, seed uint64, p history.Program) history.System {
	s := &processes{t: t, program: p, network: transport.NewNetwork(seed), dir: t.TempDir(),
		leases: seed%3 == 1, followerCommit: seed%3 == 2, repeats: seed%4 == 2, atomic: seed%5 != 0}
	s.caller = newRelease(1, s.atomic, p)
	t.Cleanup(func() {
		for id := range s.running.Range {
			s.Halt(id.(raft.PeerID), false)
		}
	})
	return s
}

func (s *processes) Traits() history.Traits {
	return history.Traits{Directed: true, Atomic: s.atomic, Disks: s.disks, Voters: 3}
}

func (s *processes) Network() *transport.Network { return s.network }

func (s *processes) process(id raft.PeerID) *process {
	found, _ := s.running.Load(id)
	p, _ := found.(*process)
	return p
}

func (s *processes) lookup(context.Context, string) (hosts []string, _ error) {
	for _, p := range s.running.Range {
		hosts = append(hosts, strings.TrimSuffix(p.(*process).link.Addr(), ":1"))
	}
	return hosts, nil
}

func (s *processes) path(id raft.PeerID) string { return filepath.Join(s.dir, string(id)) }

func (s *processes) Boot(m history.Machine) error {
	link, r := s.watch(m.ID, s.network.Transport(m.Addr)), newRelease(m.Version, s.atomic, s.program)
	if s.repeats {
		link = &repeating{Transport: link}
	}
	if s.disks {
		defer m.Volume.Mount(s.path(m.ID))()
	}
	c, err := cluster.Start(context.Background(), node.HostOptions{
		ID: m.ID, Dir: s.path(m.ID), Transport: link, HeartbeatInterval: heartbeat, Logger: logger(s.t),
	}, r.app, cluster.Options{
		SeedName: "cluster.test:1", LookupHost: s.lookup, Admit: autopilot.AdmitAll,
		Bootstrap: node.BootstrapNever, DeadAfter: history.DeadAfter, Zone: m.Zone,
		Configure: func(_ string, o *node.Options) {
			machine := observed{o.StateMachine, s.program.StateMachine(m.ID, o.Group), r}
			o.StateMachine, o.Snapshot, o.LeaseReads = machine, snapshots, s.leases
			o.FollowerCommit = s.followerCommit
			if s.disks {
				o.StateMachine = observedTyped{machine.StateMachine.(typedMachine), machine}
				// With such a short log, a replica keeps an archive and earlier states only on request.
				o.ArchiveAge = 24 * time.Hour
			}
			if m.OnDisk {
				o.State = m.Volume
			}
		},
	})
	require.NoError(s.t, err)
	everybody := admin.WithAuthorize(func(*http.Request) error { return nil })
	s.running.Store(m.ID, &process{c, r, link, admin.ClusterHandler(c, everybody), m.Volume})
	return nil
}

// repeating is a transport that delivers some requests again, a little later.
type repeating struct {
	transport.Transport
	copies sync.WaitGroup
}

func (t *repeating) Call(ctx context.Context, addr string, r *transport.Request) ([]byte, error) {
	if rand.N(8) == 0 {
		again := *r
		again.Body, again.ReplyBuffer = slices.Clone(r.Body), nil
		t.copies.Go(func() {
			time.Sleep(rand.N(200 * time.Millisecond))
			_, _ = t.Transport.Call(context.Background(), addr, &again) // nobody waits for the reply
		})
	}
	return t.Transport.Call(ctx, addr, r)
}

// release is one version of the application. Each version adds a command.
type release struct {
	app  *typed.App[history.Ledger]
	adds []*typed.CommandOf[int, []int]
	list *typed.QueryOf[struct{}, []int]
	tail *typed.QueryOf[struct{}, history.Tail]
	feed *typed.FeedOf[history.Event]

	spoil *typed.CommandOf[history.Spoiler, struct{}]
	roll  *typed.CommandOf[history.Roll, struct{}]
	audit *typed.QueryOf[struct{}, history.Audit]

	badges badgeCalls
}

func newRelease(version uint32, atomic bool, p history.Program) *release {
	type (
		ledger = history.Ledger
		event  = history.Event
	)
	opts := []typed.Option{typed.Since(version)}
	if !atomic {
		opts = append(opts, typed.NoRollback())
	}
	r := &release{app: typed.New[ledger](opts...)}
	r.spoil = typed.Command(r.app, "spoil", (*ledger).Spoil)
	r.roll = typed.Command(r.app, "roll", (*ledger).Roll)
	typed.Alarm(r.app, "roll again", (*ledger).NextRoll, (*ledger).RollAgain)
	r.audit = typed.Query(r.app, "audit", (*ledger).Audit)
	r.badges = newBadgeCalls(r.app, version, atomic)
	r.list = typed.Query(r.app, "list",
		func(l *ledger, _ struct{}) ([]int, error) { return l.Items, nil })
	r.tail = typed.Query(r.app, "tail", (*ledger).Tail)
	r.adds = append(r.adds, typed.Command(r.app, "add", (*ledger).Add))
	if version > 1 {
		r.adds = append(r.adds, typed.Command(r.app, "add2", (*ledger).Add, typed.Since(2)))
	}
	typed.Alarm(r.app, "ring", (*ledger).Next, (*ledger).Ring)
	r.feed = typed.Feed(r.app, "events", func(l *ledger) *typed.Log[event] { return &l.Events })
	r.feed.Deliver("receiver", func(ctx context.Context, name string, all []typed.Event[event]) error {
		return p.Receive(ctx, raft.GroupID(name), all)
	})
	return r
}

// observed is the application's state machine. It tells the history's what it is about to do.
type observed struct {
	fsm.StateMachine
	observer fsm.StateMachine
	release  *release
}

func (o observed) Unwrap() fsm.StateMachine { return o.StateMachine }

func (o observed) OnConfiguration(c raft.Configuration) {
	o.observer.(fsm.ConfigurationWatcher).OnConfiguration(c)
	o.StateMachine.(fsm.ConfigurationWatcher).OnConfiguration(c)
}

func (o observed) announce(e raft.Entry) {
	for _, add := range o.release.adds {
		if item, ok := add.Decode(e.Data); ok {
			o.observer.Apply(raft.Entry{Data: []byte(strconv.Itoa(item))})
		}
	}
}

func (o observed) Apply(e raft.Entry) any {
	o.announce(e)
	defer history.ReportPanic(o.observer, e)
	return o.StateMachine.Apply(e)
}

func (s *processes) Halt(id raft.PeerID, graceful bool) {
	p := s.process(id)
	s.running.Delete(id)
	if !graceful {
		require.NoError(s.t, p.link.Close())
	}
	require.NoError(s.t, errors.Join(p.Stop(context.Background()), p.link.Close()))
	if !s.disks || !p.volume.IsOff() {
		require.NoError(s.t, p.Err())
	}
	if r, ok := p.link.(*repeating); ok {
		r.copies.Wait()
	}
}

func (s *processes) Wipe(id raft.PeerID) { require.NoError(s.t, os.RemoveAll(s.path(id))) }

// call gives f a limited time on a machine that runs.
func (s *processes) call(
	ctx context.Context, id raft.PeerID, f func(context.Context, *process) error,
) error {
	p := s.process(id)
	if p == nil {
		return &raft.Error{Op: "call", Outcome: raft.NotAppended, Err: fmt.Errorf("%s is down", id)}
	}
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	return f(ctx, p)
}

// denial marks an error that says that there is no such group.
func denial(err error) error {
	if errors.Is(err, cluster.ErrNoGroup) {
		return fmt.Errorf("%w (%w)", err, history.ErrNoGroup)
	}
	return err
}

func (s *processes) Append(
	ctx context.Context, via raft.PeerID, name raft.GroupID, item int, key bool,
) (items []int, _ error) {
	var opts []typed.DoOption
	if key {
		opts = append(opts, typed.Key(strconv.Itoa(item)))
	}
	err := s.call(ctx, via, func(ctx context.Context, p *process) (err error) {
		items, err = p.adds[item%len(p.adds)].Do(ctx, p.Group(string(name)), item, opts...)
		return err
	})
	return items, denial(err)
}

func (s *processes) Items(
	ctx context.Context, via raft.PeerID, name raft.GroupID, mode node.ReadMode,
) (items []int, _ error) {
	err := s.call(ctx, via, func(ctx context.Context, p *process) (err error) {
		items, err = p.list.Do(ctx, p.Group(string(name)), struct{}{}, node.Mode(mode))
		return err
	})
	return items, denial(err)
}

func (s *processes) Tail(
	ctx context.Context, via raft.PeerID, name raft.GroupID,
) (t history.Tail, _ error) {
	err := s.call(ctx, via, func(ctx context.Context, p *process) (err error) {
		t, err = p.tail.Do(ctx, p.Group(string(name)), struct{}{})
		return err
	})
	return t, err
}

func (s *processes) Follow(
	ctx context.Context, via raft.PeerID, name raft.GroupID, prefix string, after typed.Cursor,
) iter.Seq2[typed.Batch[history.Event], error] {
	return func(yield func(typed.Batch[history.Event], error) bool) {
		p := s.process(via)
		if p == nil {
			return
		}
		for batch, err := range p.feed.Follow(ctx, p.Group(string(name)), prefix, after) {
			if !yield(batch, denial(err)) {
				return
			}
		}
	}
}

func (s *processes) Names(ctx context.Context, via raft.PeerID) (all []raft.GroupID, _ error) {
	err := s.call(ctx, via, func(ctx context.Context, p *process) error {
		names, err := p.Groups(ctx)
		for _, name := range names {
			all = append(all, raft.GroupID(name))
		}
		return err
	})
	return all, err
}

func (s *processes) Directory(id raft.PeerID) *node.Node {
	if p := s.process(id); p != nil {
		return clusterhealth.Unwrap(p).Pilot().Node()
	}
	return nil
}

func (s *processes) Member(id raft.PeerID, g raft.GroupID) (n *node.Node) {
	if p := s.process(id); p != nil {
		n, _ = p.Host().Group(g)
	}
	return n
}

func (s *processes) Stored(id raft.PeerID) []raft.GroupID {
	if p := s.process(id); p != nil {
		return slices.Collect(p.Host().Stored())
	}
	return nil
}

func (s *processes) Holds(id raft.PeerID, g raft.GroupID) bool {
	return slices.Contains(s.Stored(id), g)
}
