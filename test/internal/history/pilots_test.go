package history_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/test/internal/history"
	"github.com/jraft-go/jraft/transport"
)

// pilots is one group with autopilots. A DNS name lists the machines that run.
type pilots struct {
	t       *testing.T
	program history.Program
	voters  int
	network *transport.Network
	dir     string
	running sync.Map // *pilot, by id
}

type pilot struct {
	*autopilot.Pilot
	link transport.Transport
}

const onlyGroup = "g1"

func openPilots(t *testing.T, seed uint64, p history.Program) history.System {
	s := &pilots{t: t, program: p, voters: 3, network: transport.NewNetwork(1), dir: t.TempDir()}
	if seed%3 == 0 {
		s.voters = 5
	}
	t.Cleanup(func() {
		for id := range s.running.Range {
			s.Halt(id.(raft.PeerID), false)
		}
	})
	return s
}

func (s *pilots) Traits() history.Traits {
	return history.Traits{Unattended: true, Voters: s.voters}
}

func (s *pilots) Network() *transport.Network { return s.network }

func (s *pilots) pilot(id raft.PeerID) *pilot {
	found, _ := s.running.Load(id)
	p, _ := found.(*pilot)
	return p
}

func (s *pilots) lookup(context.Context, string) (hosts []string, _ error) {
	for _, p := range s.running.Range {
		hosts = append(hosts, strings.TrimSuffix(p.(*pilot).link.Addr(), ":1"))
	}
	return hosts, nil
}

func (s *pilots) Boot(m history.Machine) error {
	link := s.network.Transport(m.Addr)
	p, err := autopilot.Launch(context.Background(), node.Options{
		ID: m.ID, Group: onlyGroup, Dir: filepath.Join(s.dir, string(m.ID)), Transport: link,
		StateMachine: s.program.StateMachine(m.ID, onlyGroup), Version: m.Version,
		Bootstrap: node.BootstrapNever, Labels: map[string]string{autopilot.ZoneLabel: m.Zone},
		HeartbeatInterval: heartbeat, Snapshot: snapshots, Logger: logger(s.t),
	}, autopilot.Options{
		SeedName: "group.test:1", LookupHost: s.lookup, Expect: 3, Admit: autopilot.AdmitAll,
		Voters: s.voters, StableAfter: 2 * time.Second, DeadAfter: 20 * time.Second,
	})
	require.NoError(s.t, err)
	s.running.Store(m.ID, &pilot{p, link})
	ended := make(chan error, 1)
	go func() {
		_, err := p.Wait()
		ended <- err
	}()
	select {
	case err = <-ended:
	case <-time.After(time.Millisecond): // it is looking for the group
	}
	return err
}

func (s *pilots) Halt(id raft.PeerID, graceful bool) {
	p := s.pilot(id)
	s.running.Delete(id)
	if !graceful {
		require.NoError(s.t, p.link.Close())
	}
	if err := p.Stop(context.Background()); !errors.Is(err, raft.ErrVersion) {
		require.NoError(s.t, err)
	}
	require.NoError(s.t, p.link.Close())
}

func (s *pilots) Wipe(id raft.PeerID) {
	require.NoError(s.t, os.RemoveAll(filepath.Join(s.dir, string(id))))
}

// Found leaves the choice of the first voters to the seeds.
func (s *pilots) Found(_ raft.GroupID, voters []raft.PeerID) error {
	ctx, cancel := context.WithTimeout(context.Background(), callTime)
	defer cancel()
	return s.pilot(voters[0]).Bootstrap(ctx)
}

// Do drains a machine as raftctl remove does.
func (s *pilots) Do(ctx context.Context, c history.Command) error {
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	for _, id := range c.Named {
		n := s.Member(id, onlyGroup)
		if n == nil || n.Status().Role != node.Leader {
			continue
		}
		conf := n.Status().Configuration
		if _, member := conf.Peer(c.From); member { // otherwise the autopilot has removed it
			_, err := n.ChangePeers(ctx, node.Remove(c.From), node.IfIndex(conf.Index))
			return err
		}
	}
	return fmt.Errorf("no leader lists %s", c.From)
}

func (s *pilots) Member(id raft.PeerID, _ raft.GroupID) *node.Node {
	if p := s.pilot(id); p != nil {
		return p.Node()
	}
	return nil
}

func (s *pilots) Holds(id raft.PeerID, g raft.GroupID) bool { return s.Member(id, g) != nil }

func (s *pilots) Obstacle(id raft.PeerID) string {
	if n := s.Member(id, onlyGroup); n != nil && n.Err() != nil {
		return n.Err().Error()
	}
	return s.pilot(id).Doing()
}
