package history_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/jraft-go/jraft/internal/hosttest/fleet"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/placement"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/test/internal/history"
	"github.com/jraft-go/jraft/transport"
)

// hosts is a cluster of Hosts, operated with package placement.
type hosts struct {
	*fleet.Fleet
	machines sync.Map // history.Machine, by id
	requests sync.WaitGroup
}

func openHosts(t *testing.T, _ uint64, p history.Program) history.System {
	h := &hosts{Fleet: fleet.New(t)}
	t.Cleanup(h.requests.Wait)
	h.Zone = func(id raft.PeerID) string { return h.machine(id).Zone }
	h.BeforeHost = func(o *node.HostOptions) { o.HeartbeatInterval, o.Logger = heartbeat, logger(t) }
	h.BeforeReplica = func(id raft.PeerID, o *node.Options, _ *fleet.State) error {
		o.StateMachine, o.Version = p.StateMachine(id, o.Group), h.machine(id).Version
		o.Snapshot = snapshots
		return nil
	}
	h.AfterDeletion = p.Deleted
	return h
}

func (h *hosts) machine(id raft.PeerID) history.Machine {
	m, _ := h.machines.Load(id)
	return m.(history.Machine)
}

func (h *hosts) Traits() history.Traits      { return history.Traits{Voters: 3} }
func (h *hosts) Network() *transport.Network { return h.Net }
func (h *hosts) Obstacle(raft.PeerID) string { return "" }

func (h *hosts) Boot(m history.Machine) (err error) {
	h.machines.Store(m.ID, m)
	h.Addrs[m.ID] = m.Addr
	p := h.Open(m.ID)
	for g := range p.Stored() {
		// A command that runs may have started it, or be deleting it.
		if _, failed := p.StartReplica(node.Options{Group: g}); !errors.Is(failed, node.ErrGroupInUse) {
			err = errors.Join(err, failed)
		}
	}
	return err
}

func (h *hosts) Halt(id raft.PeerID, graceful bool) {
	if graceful {
		h.Stop(id)
	} else {
		h.Kill(id)
	}
}

func (h *hosts) Found(g raft.GroupID, voters []raft.PeerID) (err error) {
	for _, id := range voters {
		_, failed := h.Process(id).StartReplica(
			node.Options{Group: g, Peers: h.Peers(voters...), Bootstrap: node.BootstrapIfEmpty})
		err = errors.Join(err, failed)
	}
	return err
}

func (h *hosts) Holds(id raft.PeerID, g raft.GroupID) bool {
	return slices.Contains(h.Holders(g), id)
}

func (h *hosts) Do(ctx context.Context, c history.Command) error {
	operator := h.Operator(c.Named...)
	operator.Client.Transport = &wire{hosts: h, flaky: c.Flaky, dice: rand.New(rand.NewPCG(c.Seed, 0))}
	var plan placement.Plan
	var err error
	switch c.Verb {
	case history.Drain:
		plan, err = operator.Drain(ctx, c.From)
	case history.Retire:
		plan, err = operator.Retire(ctx, c.From)
	case history.Rebalance:
		plan, err = operator.Rebalance(ctx)
	case history.Move:
		plan, err = operator.Move(ctx, c.Group, c.From, c.To)
	case history.Delete:
		plan, err = operator.DeleteGroup(ctx, c.Group)
	case history.DeleteByAPI:
		return h.deleteAt(ctx, c.From, c.Group)
	}
	if err != nil {
		return err
	}
	time.Sleep(c.Hesitation)
	return operator.Run(ctx, plan, nil)
}

func (h *hosts) deleteAt(ctx context.Context, id raft.PeerID, g raft.GroupID) error {
	n := h.Member(id, g)
	if n == nil {
		return fmt.Errorf("%s does not run %s", id, g)
	}
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	return n.DeleteGroup(ctx)
}

// wire carries the requests of one command. They take time, so that commands interleave.
type wire struct {
	*hosts
	flaky bool

	mu   sync.Mutex
	dice *rand.Rand
}

var errLost = errors.New("the connection broke")

func (w *wire) RoundTrip(r *http.Request) (*http.Response, error) {
	w.mu.Lock()
	way, fate := time.Duration(1+w.dice.IntN(60))*time.Millisecond, w.dice.IntN(30)
	delay := time.Duration(w.dice.Int64N(int64(history.MaxDelay)))
	w.mu.Unlock()
	if w.flaky && fate == 0 { // it arrives when its sender has given up
		w.requests.Go(func() {
			time.Sleep(delay)
			_, _ = w.Fleet.RoundTrip(r.WithContext(context.Background()))
		})
		return nil, errLost
	}
	time.Sleep(way)
	answer, err := w.Fleet.RoundTrip(r)
	time.Sleep(way)
	if w.flaky && fate == 1 {
		return nil, errLost
	}
	return answer, err
}
