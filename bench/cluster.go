package main

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/bench/internal/control"
	"github.com/jraft-go/jraft/bench/internal/systems"
	"github.com/jraft-go/jraft/bench/internal/testbed"
	"github.com/jraft-go/jraft/bench/internal/workload"
	"github.com/jraft-go/jraft/internal/netproxy"
)

// cluster is a three-member group of one of the benchmarked implementations. Each member is a child process.
type cluster struct {
	system  string
	members []*process
	peers   []control.Peer
	network *netproxy.Network

	// clients is the separate process that generates the load when key-value servers are benchmarked. It is nil when a
	// library is benchmarked, because a member's own process then generates the load.
	clients *process
	keys    int
}

const members = testbed.Members

// startCluster starts the processes and waits for a leader.
func startCluster(system string, o options) (*cluster, error) {
	c := &cluster{system: system, network: netproxy.New()}
	for range members {
		p, err := c.launch(o, o.delay/2, o.delay/2)
		if err != nil {
			return nil, errors.Join(err, c.stop())
		}
		c.peers = append(c.peers, p)
	}
	var err error
	if o.separateLinks {
		err = c.separateLinks()
	}
	// Start the members only now that all of them are listening. In the reference implementation "ideal", the first
	// member connects to the others as soon as it starts.
	for i := 0; err == nil && i < members; i++ {
		err = c.start(i, o)
	}
	if err == nil {
		_, err = c.leader()
	}
	if err == nil && (systems.IsService(system) || system == systems.NameEtcdServer) {
		err = c.startClients(o)
	}
	if err != nil {
		return nil, errors.Join(err, c.stop())
	}
	return c, nil
}

// start asks an already launched child process to start its Raft member.
func (c *cluster) start(member int, o options) error {
	r := control.Request{
		Op: control.OpStart, Peers: c.peers, Leases: o.leases, FollowerCommit: o.followerCommit, Bytes: o.limit,
		ElectionTimeout: o.electionTimeout,
	}
	_, err := c.members[member].ask(r)
	return err
}

// relaunch restarts a member whose process has exited. The new process listens at the same address.
func (c *cluster) relaunch(member int, o options) error {
	old := c.members[member]
	return c.launchInPlaceOf(member, old.id, old.addr, o)
}

// launchInPlaceOf starts a member with the given id and address, in place of one whose process has exited.
func (c *cluster) launchInPlaceOf(member int, id, addr string, o options) error {
	p, err := startMember(c.system, id, o, "-addr", addr)
	if err != nil {
		return err
	}
	c.members[member] = p
	return c.start(member, o)
}

// launch starts the process of one more member. To simulate latency or limited bandwidth, it puts a proxy in front of
// the member. The two durations are the one-way delays to the member and from it.
func (c *cluster) launch(o options, there, back time.Duration) (control.Peer, error) {
	p, err := startMember(c.system, fmt.Sprintf("n%d", len(c.members)+1), o)
	if err != nil {
		return control.Peer{}, err
	}
	c.members = append(c.members, p)
	if there+back == 0 && o.bandwidth == 0 {
		return control.Peer{ID: p.id, Addr: p.addr}, nil
	}
	const others = "others"
	c.network.SetUplink(others, o.bandwidth)
	c.network.SetDelay(others, p.id, there)
	c.network.SetDelay(p.id, others, back)
	addr, err := c.network.Listen(others, p.id, p.addr)
	return control.Peer{ID: p.id, Addr: addr}, err
}

const (
	leaderWithin = 30 * time.Second
	stopWithin   = 10 * time.Second
)

// leader waits until a member leads.
func (c *cluster) leader() (*process, error) {
	poll := time.NewTicker(5 * time.Millisecond)
	defer poll.Stop()
	for end := time.Now().Add(leaderWithin); time.Now().Before(end); <-poll.C {
		for _, p := range c.members {
			if p.ended {
				continue
			}
			a, err := p.ask(control.Request{Op: control.OpState})
			if err != nil {
				return nil, err
			}
			if a.Leads {
				return p, nil
			}
		}
	}
	return nil, fmt.Errorf("%s: no leader within %v", c.system, leaderWithin)
}

const tries = 3

// run measures one workload, and retries if the measurement fails, as it does when the leader changes. With the
// -timeline flag, which reports latency over time, it does not retry: the longest pauses cause elections, so a retry
// would hide them.
func (c *cluster) run(one workload.Cell, o options) (m measurement, err error) {
	for range tries {
		var p *process
		if p, err = c.leader(); err != nil {
			return m, err
		}
		if m, err = c.runOn(p, one, o); err == nil {
			return m, c.agree()
		}
		if errors.Is(err, workload.ErrCounted) {
			break
		}
		if o.timeline {
			return m, fmt.Errorf("%s: %v: a round of -timeline failed, and is not repeated because "+
				"that could hide a pause: %w", c.system, one, err)
		}
	}
	return m, fmt.Errorf("%s: %v: %w", c.system, one, err)
}

func (c *cluster) runOn(leader *process, one workload.Cell, o options) (m measurement, err error) {
	m = measurement{Type: typeCell, System: c.system, Leader: leader.id, Cell: one}
	if kind := workload.Forwarded[one.Kind]; kind != "" {
		one.Kind, o.follower = kind, true
	}
	host := leader
	if o.follower {
		host = c.members[(slices.Index(c.members, leader)+1)%len(c.members)]
	}
	if c.clients != nil {
		host, o.follower = c.clients, true
	}
	load := control.Request{Op: control.OpLoad, Cell: one, For: o.warm, Timeline: o.timeline, Forward: o.follower,
		Spread: 2 * o.delay, Peers: c.peers, Count: c.keys}
	if _, err = host.ask(load); err != nil {
		return m, err
	}
	before, err := c.usage()
	if err != nil {
		return m, err
	}
	a, err := host.ask(control.Request{Op: control.OpMeasure, For: o.time, Forward: o.follower})
	if err != nil {
		return m, err
	}
	after, err := c.usage()
	if err != nil {
		return m, err
	}
	if state, err := leader.ask(control.Request{Op: control.OpState}); err != nil || !state.Leads {
		return m, errors.Join(systems.ErrNotLeader, err)
	}
	if c.clients != nil {
		if state, err := c.clients.ask(control.Request{Op: control.OpState}); err != nil || state.Unknown > 0 {
			return m, errors.Join(workload.ErrCounted, err)
		}
	}
	m.Sample, m.Timeline = a.Sample, a.Timeline
	m.HeapBytes = after.Heap
	after.Subtract(before)
	if ops := float64(after.Ops); ops > 0 {
		m.CPUMillisPerOp = float64(after.CPUNanos) / ops / 1e6
		m.ClientCPUMillisPerOp = float64(after.ClientCPUNanos) / ops / 1e6
		m.AllocsPerOp = float64(after.Allocs) / ops
		m.BytesPerOp = float64(after.Bytes) / ops
		m.SwitchesPerOp = float64(after.Switches) / ops
		m.SyncsPerOp = float64(after.Syncs) / ops
	}
	return m, nil
}

const agreeWithin = 30 * time.Second

// agree waits until all members have applied the same commands in the same order, and the number of commands matches
// the writes that the clients have sent.
func (c *cluster) agree() error {
	poll := time.NewTicker(5 * time.Millisecond)
	defer poll.Stop()
	var differ error
	for end := time.Now().Add(agreeWithin); time.Now().Before(end); <-poll.C {
		var states []control.Answer
		for _, p := range c.members {
			a, err := p.ask(control.Request{Op: control.OpState})
			if err != nil {
				return err
			}
			if a.Digest == nil {
				return nil // this system has no state machine
			}
			states = append(states, a)
		}
		if c.clients != nil {
			sent, err := c.clients.ask(control.Request{Op: control.OpState})
			if err != nil {
				return err
			}
			states[0].Written, states[0].Unknown = sent.Written, sent.Unknown
		}
		differ = compareStates(states)
		if differ == nil {
			return nil
		}
	}
	return fmt.Errorf("%s: after %v, %w", c.system, agreeWithin, differ)
}

func compareStates(members []control.Answer) error {
	written, unknown, same := uint64(0), uint64(0), true
	var digests []control.Digest
	for _, a := range members {
		written, unknown = written+a.Written, unknown+a.Unknown
		digests = append(digests, *a.Digest)
		same = same && *a.Digest == digests[0]
	}
	if applied := digests[0].Commands; same && written <= applied && applied <= written+unknown {
		return nil
	}
	return fmt.Errorf("%d writes were acknowledged and %d have failed, but the "+
		"members have applied %+v", written, unknown, digests)
}

// usage adds up the resource usage of all members.
func (c *cluster) usage() (sum control.Usage, err error) {
	if c.clients != nil {
		a, err := c.clients.ask(control.Request{Op: control.OpUsage})
		if err != nil {
			return sum, err
		}
		sum = control.Usage{Ops: a.Usage.Ops, ClientCPUNanos: a.Usage.CPUNanos}
	}
	for _, p := range c.members {
		a, err := p.ask(control.Request{Op: control.OpUsage})
		if err != nil {
			return sum, err
		}
		sum.Add(a.Usage)
	}
	return sum, nil
}

func (c *cluster) stop() (err error) {
	if c.clients != nil {
		err = c.clients.stop()
	}
	for _, p := range c.members {
		err = errors.Join(err, p.stop())
	}
	c.network.Close()
	return err
}
