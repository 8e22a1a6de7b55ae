package history_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/oversee"
	"github.com/jraft-go/jraft/internal/test/history"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

// processes is a cluster of package cluster. A DNS name lists the machines that run.
type processes struct {
	t       *testing.T
	program history.Program
	network *transport.Network
	dir     string
	running sync.Map // *process, by id
	trap
}

type process struct {
	*cluster.Cluster
	link transport.Transport
}

func openCluster(t *testing.T, _ uint64, p history.Program) history.System {
	s := &processes{t: t, program: p, network: transport.NewNetwork(1), dir: t.TempDir()}
	t.Cleanup(func() {
		for id := range s.running.Range {
			s.Halt(id.(raft.PeerID), false)
		}
	})
	return s
}

func (s *processes) Traits() history.Traits {
	return history.Traits{Directed: true, Voters: 3}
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

func (s *processes) Boot(m history.Machine) error {
	link := s.watch(m.ID, s.network.Transport(m.Addr))
	c, err := cluster.Start(context.Background(), node.HostOptions{
		ID: m.ID, Dir: filepath.Join(s.dir, string(m.ID)), Transport: link,
		HeartbeatInterval: heartbeat, Logger: logger(s.t),
	}, carrier, cluster.Options{
		SeedName: "cluster.test:1", LookupHost: s.lookup, Admit: autopilot.AdmitAll,
		Bootstrap: node.BootstrapNever, DeadAfter: 20 * time.Second, Zone: m.Zone,
		Configure: func(_ string, o *node.Options) {
			o.StateMachine = carried{s.program.StateMachine(m.ID, o.Group), o.StateMachine}
			o.Version, o.Snapshot = m.Version, snapshots
		},
	})
	require.NoError(s.t, err)
	s.running.Store(m.ID, &process{c, link})
	return nil
}

// A cluster takes only typed commands. These carry the history's own.
var (
	carrier = typed.New[struct{}]()
	carry   = typed.Command(carrier, "carry",
		func(*struct{}, raft.Entry, []byte) (struct{}, error) { return struct{}{}, nil })
)

// carried is the history's state machine, behind a typed one that has no state.
type carried struct {
	fsm.StateMachine
	typed fsm.StateMachine
}

func (c carried) Unwrap() fsm.StateMachine { return c.typed }

func (c carried) OnConfiguration(conf raft.Configuration) {
	c.StateMachine.(fsm.ConfigurationWatcher).OnConfiguration(conf)
}

func (c carried) Apply(e raft.Entry) (result any) {
	if command, ok := carry.Decode(e.Data); ok {
		result, e.Data = c.typed.Apply(e), command
	}
	c.StateMachine.Apply(e)
	return result
}

func (s *processes) Halt(id raft.PeerID, graceful bool) {
	p := s.process(id)
	s.running.Delete(id)
	if !graceful {
		require.NoError(s.t, p.link.Close())
	}
	require.NoError(s.t, errors.Join(p.Stop(context.Background()), p.Err(), p.link.Close()))
}

func (s *processes) Wipe(id raft.PeerID) {
	require.NoError(s.t, os.RemoveAll(filepath.Join(s.dir, string(id))))
}

// Found is raftctl bootstrap.
func (s *processes) Found(_ raft.GroupID, machines []raft.PeerID) error {
	return s.call(context.Background(), machines[0], func(ctx context.Context, p *process) error {
		return oversee.Unwrap(p).Pilot().Bootstrap(ctx)
	})
}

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

func (s *processes) Apply(ctx context.Context, via raft.PeerID, name raft.GroupID, c []byte) error {
	return s.call(ctx, via, func(ctx context.Context, p *process) error {
		_, err := carry.Do(ctx, p.Group(string(name)), c)
		return err
	})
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

func (s *processes) Do(ctx context.Context, c history.Command) error {
	if c.Verb == history.Drain || c.Verb == history.Retire {
		return s.drain(ctx, c)
	}
	return s.call(ctx, c.From, func(ctx context.Context, p *process) error {
		if c.Verb == history.Create {
			return p.Create(ctx, string(c.Group))
		}
		return p.Delete(ctx, string(c.Group))
	})
}

// drain does what raftctl does: it stores the drain, and watches the verdict for a while.
func (s *processes) drain(ctx context.Context, c history.Command) error {
	stored, err := false, errors.New("no machine runs")
	for end := time.Now().Add(3 * callTime); ctx.Err() == nil && time.Now().Before(end); {
		time.Sleep(500 * time.Millisecond)
		at := slices.IndexFunc(c.Named, func(id raft.PeerID) bool { return s.process(id) != nil })
		if at < 0 {
			continue
		}
		if err = s.call(ctx, c.Named[at], func(ctx context.Context, p *process) error {
			o := oversee.Unwrap(p)
			if !stored {
				if err := o.Drain(ctx, c.From, c.Verb == history.Retire); err != nil {
					return err
				}
				stored = true
			}
			v, err := o.Look(ctx, time.Now())
			if err != nil {
				return err
			}
			return checkEmpty(&v.Cluster, c.From)
		}); err == nil {
			return nil
		}
	}
	return fmt.Errorf("%s is not drained: %w", c.From, err)
}

func checkEmpty(v *adminjson.Cluster, id raft.PeerID) error {
	holds := func(p adminjson.ClusterProcess) bool { return p.ID == id && p.Replicas > 0 }
	arrives := func(m adminjson.Move) bool { return m.To == id }
	if d := &v.Directory; !d.Quorum || d.Leader == "" || slices.Contains(d.Voters, id) ||
		slices.ContainsFunc(v.Processes, holds) || slices.ContainsFunc(v.Repair.Moves, arrives) {
		return fmt.Errorf("the directory is %+v, and the repair %+v", v.Directory, v.Repair)
	}
	return nil
}

func (s *processes) Directory(id raft.PeerID) *node.Node {
	if p := s.process(id); p != nil {
		return oversee.Unwrap(p).Pilot().Node()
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

// Obstacle is known to the directory's leader.
func (s *processes) Obstacle(id raft.PeerID) string {
	if n := s.Directory(id); n == nil || n.Status().Role != node.Leader {
		return ""
	}
	return oversee.Unwrap(s.process(id)).Mending().Waiting
}
