package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/internal/netproxy"
)

// cluster is three processes of one system.
type cluster struct {
	system  string
	members []*process
	network *netproxy.Network
}

const members = 3

// process is the process of a member.
type process struct {
	id       string
	command  *exec.Cmd
	in       io.WriteCloser
	requests *json.Encoder
	answers  *json.Decoder
	addr     string
}

// startCluster starts the processes and waits for a leader.
func startCluster(system string, o options) (*cluster, error) {
	c := &cluster{system: system, network: netproxy.New()}
	var peers []peer
	for range members {
		p, err := c.launch(o, o.delay/2, o.delay/2)
		if err != nil {
			return nil, errors.Join(err, c.stop())
		}
		peers = append(peers, p)
	}
	// All members listen by now. The first member of ideal connects to the others when it starts.
	for _, p := range c.members {
		if _, err := p.ask(request{Op: opStart, Peers: peers, Leases: o.leases}); err != nil {
			return nil, errors.Join(err, c.stop())
		}
	}
	if _, err := c.leader(); err != nil {
		return nil, errors.Join(err, c.stop())
	}
	return c, nil
}

// launch starts the process of one more member. Connections to it get the delays, in their two
// directions.
func (c *cluster) launch(o options, there, back time.Duration) (peer, error) {
	p, err := startMember(c.system, fmt.Sprintf("n%d", len(c.members)+1), o)
	if err != nil {
		return peer{}, err
	}
	c.members = append(c.members, p)
	if there+back == 0 {
		return peer{ID: p.id, Addr: p.addr}, nil
	}
	const others = "others"
	c.network.SetDelay(others, p.id, there)
	c.network.SetDelay(p.id, others, back)
	addr, err := c.network.Listen(others, p.id, p.addr)
	return peer{ID: p.id, Addr: addr}, err
}

func startMember(system, id string, o options, more ...string) (*process, error) {
	dir := filepath.Join(o.dir, system+"-"+id)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	args := append([]string{memberCommand, "-id", id, "-dir", dir}, more...)
	if system == nameBaseline {
		return startProgram(o.baseline, id, append(args, "-system", nameJraft)...)
	}
	_, ours := wires[system]
	suffix := strings.TrimPrefix(system, nameJraft) + "." + id
	if ours && o.cpuProfile != "" {
		args = append(args, "-cpuprofile", o.cpuProfile+suffix)
	}
	if ours && o.memProfile != "" {
		args = append(args, "-memprofile", o.memProfile+suffix)
	}
	return startProcess(id, append(args, "-system", system)...)
}

// startProcess runs this program with other arguments, and waits until it reports its address.
func startProcess(id string, args ...string) (*process, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	return startProgram(self, id, args...)
}

func startProgram(program, id string, args ...string) (p *process, err error) {
	p = &process{id: id, command: exec.Command(program, args...)}
	p.command.Stderr = os.Stderr
	p.in, err = p.command.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := p.command.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := p.command.Start(); err != nil {
		return nil, err
	}
	p.requests, p.answers = json.NewEncoder(p.in), json.NewDecoder(out)
	a, err := p.answer()
	if err != nil {
		return nil, errors.Join(err, p.end())
	}
	p.addr = a.Addr
	return p, nil
}

func (p *process) ask(r request) (answer, error) {
	if err := p.requests.Encode(r); err != nil {
		return answer{}, fmt.Errorf("member %s: %s: %w", p.id, r.Op, err)
	}
	a, err := p.answer()
	if err != nil {
		return a, fmt.Errorf("member %s: %s: %w", p.id, r.Op, err)
	}
	return a, nil
}

func (p *process) answer() (a answer, err error) {
	if err := p.answers.Decode(&a); err != nil {
		return a, fmt.Errorf("its process has ended: %w", err)
	}
	if a.Error != "" {
		return a, errors.New(a.Error)
	}
	return a, nil
}

// end closes the standard input of the process, which ends it, and waits. It kills a process that
// hangs.
func (p *process) end() error {
	_ = p.in.Close()
	ended := make(chan error, 1)
	go func() { ended <- p.command.Wait() }()
	select {
	case err := <-ended:
		return err
	case <-time.After(stopWithin):
		return errors.Join(fmt.Errorf("member %s did not stop within %v", p.id, stopWithin),
			p.command.Process.Kill(), <-ended)
	}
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
			a, err := p.ask(request{Op: opState})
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

// run measures a cell, and again if the leader has changed. A timeline is not measured again: that
// would hide the longest pauses, which cause elections.
func (c *cluster) run(one cell, o options) (m measurement, err error) {
	for range tries {
		var p *process
		if p, err = c.leader(); err != nil {
			return m, err
		}
		if m, err = c.runOn(p, one, o); err == nil {
			return m, c.agree()
		}
		if o.timeline {
			return m, fmt.Errorf("%s: %v: a round of -timeline failed, and is not repeated because "+
				"that could hide a pause: %w", c.system, one, err)
		}
	}
	return m, fmt.Errorf("%s: %v: %w", c.system, one, err)
}

func (c *cluster) runOn(leader *process, one cell, o options) (m measurement, err error) {
	m = measurement{Type: typeCell, System: c.system, Leader: leader.id, Cell: one}
	if kind := forwarded[one.Kind]; kind != "" {
		one.Kind, o.follower = kind, true
	}
	host := leader
	if o.follower {
		host = c.members[(slices.Index(c.members, leader)+1)%len(c.members)]
	}
	load := request{Op: opLoad, Cell: one, For: o.warm, Timeline: o.timeline, Forward: o.follower,
		Spread: 2 * o.delay}
	if _, err = host.ask(load); err != nil {
		return m, err
	}
	before, err := c.usage()
	if err != nil {
		return m, err
	}
	a, err := host.ask(request{Op: opMeasure, For: o.time, Forward: o.follower})
	if err != nil {
		return m, err
	}
	after, err := c.usage()
	if err != nil {
		return m, err
	}
	if state, err := leader.ask(request{Op: opState}); err != nil || !state.Leads {
		return m, errors.Join(errNotLeader, err)
	}
	m.sample, m.Timeline = a.Sample, a.Timeline
	m.HeapBytes = after.Heap
	after.subtract(before)
	if ops := float64(after.Ops); ops > 0 {
		m.CPUMillisPerOp = float64(after.CPUNanos) / ops / 1e6
		m.AllocsPerOp = float64(after.Allocs) / ops
		m.BytesPerOp = float64(after.Bytes) / ops
		m.SwitchesPerOp = float64(after.Switches) / ops
		m.SyncsPerOp = float64(after.Syncs) / ops
	}
	return m, nil
}

const agreeWithin = 30 * time.Second

// agree waits until every member has applied the same commands in the same order: each one that was
// acknowledged, once, and none that nobody has sent.
func (c *cluster) agree() error {
	poll := time.NewTicker(5 * time.Millisecond)
	defer poll.Stop()
	var differ error
	for end := time.Now().Add(agreeWithin); time.Now().Before(end); <-poll.C {
		var states []answer
		for _, p := range c.members {
			a, err := p.ask(request{Op: opState})
			if err != nil {
				return err
			}
			if a.Digest == nil {
				return nil // it has no state machine
			}
			states = append(states, a)
		}
		if differ = compareStates(states); differ == nil {
			return nil
		}
	}
	return fmt.Errorf("%s: after %v, %w", c.system, agreeWithin, differ)
}

func compareStates(members []answer) error {
	written, unknown, same := uint64(0), uint64(0), true
	var digests []digest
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

// usage adds up what the members have used.
func (c *cluster) usage() (sum usage, err error) {
	for _, p := range c.members {
		a, err := p.ask(request{Op: opUsage})
		if err != nil {
			return sum, err
		}
		sum.add(a.Usage)
	}
	return sum, nil
}

func (c *cluster) stop() (err error) {
	for _, p := range c.members {
		_, stopped := p.ask(request{Op: opStop})
		err = errors.Join(err, stopped, p.end())
	}
	c.network.Close()
	return err
}
