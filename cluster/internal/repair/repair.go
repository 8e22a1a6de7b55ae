// Package repair replaces lost replicas and balances the groups of a cluster. It runs on the leader of the directory
// group. It is stateless: each round starts from the processes' reports, so a new leader can finish or undo its
// predecessor's work.
//
// [Watch], [Policy] and [Pace] decide what may be done, package balance plans the steps, and package placement executes
// them over the Raft transport.
package repair

import (
	"context"
	"encoding/json"
	"log/slog"
	"sync"
	"time"

	"github.com/jraft-go/jraft/cluster/internal/rpc"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// Options configures a [Loop]. All fields are required.
type Options struct {
	// Read calls a function with the local copy of the cluster's directory. Propose changes the directory, and waits
	// until the local copy has the change.
	Read    func(func(*directory.State))
	Propose func(context.Context, directory.Command) error

	Host *node.Host
	// Member returns the local member of the directory group, or nil until it runs.
	Member func() *node.Node
	// Start is the random ID that this process chose at startup; see directory.Process.Run.
	Start   uint64
	Version uint32 // the version of this process's program
	// Empty is true if the process started without replicas, and has not passed a readiness check since; see
	// [Readiness].
	Empty bool

	Endpoint        *rpc.Endpoint
	Logger          *slog.Logger
	ElectionTimeout time.Duration
	DeadAfter       time.Duration
	Voters          int // the minimum number of voters that each group should have
}

// roster is the cluster's directory without its list of groups.
type roster struct {
	index     raft.Index
	paused    bool
	processes []directory.Process
}

const (
	// parallelMoves is how many groups may move replicas at once. It matches a Host's limit on concurrent snapshot
	// transfers.
	parallelMoves = 4
	// parallelRepairs is used instead of parallelMoves while groups lack a voter. It can be high: repairing a small
	// group mostly waits for round trips, and the Host queues the snapshots of large groups.
	parallelRepairs = 128
	// steadyTimeouts is how many election timeouts all processes must have been answering before the cluster is
	// rebalanced. The time is capped at DeadAfter.
	steadyTimeouts = 30
	// pauseTimeouts is the maximum backoff between repair rounds, in election timeouts. The backoff is also capped at a
	// quarter of DeadAfter.
	pauseTimeouts = 60
	// calmTimeouts is the time between repair rounds while nothing changes in the cluster, in election timeouts.
	calmTimeouts = 300
	// patienceTimeouts is how many election timeouts a repair step may go without progress. A step always gets at least
	// 30 seconds.
	patienceTimeouts = 30
)

// Loop replaces lost replicas and balances a cluster; see [Loop.Run].
type Loop struct {
	Options
	board board
	probe probe
}

// New returns a Loop. Call [Loop.Run] to start repairs.
func New(o Options) *Loop {
	m := &Loop{Options: o}
	m.probe.began, m.probe.verdict = time.Now(), errUnjoined
	m.probe.readiness = Readiness{ID: o.Host.ID(), Voters: o.Voters,
		Empty: o.Empty, Patience: health.Patience * o.ElectionTimeout}
	return m
}

// Run repairs the cluster until ctx ends. Call it while this process leads the directory group. Each call restarts
// failure detection from zero. An old and a new leader may run it concurrently.
func (m *Loop) Run(ctx context.Context) {
	defer m.board.resign()
	interval := m.ElectionTimeout
	policy := Policy{DeadAfter: m.DeadAfter,
		SteadyAfter: min(m.DeadAfter, steadyTimeouts*interval)}
	watch := Watch{Interval: interval, SteadyAfter: policy.SteadyAfter, DeadAfter: policy.DeadAfter}
	pace := Pace{Interval: interval, Longest: min(pauseTimeouts*interval, m.DeadAfter/4),
		Calm: calmTimeouts * interval}
	outages := Outages{} // accessed only by the running round
	stalls := newStalls(m.DeadAfter)
	var r *round
	var running sync.WaitGroup
	defer running.Wait()
	for now := time.Duration(0); ; now += interval {
		next := time.After(interval)
		var listed roster
		m.Read(func(s *directory.State) { listed = roster{s.Index, s.Paused, s.Processes()} })
		processes := m.poll(ctx, listed.processes)
		if ctx.Err() != nil {
			return
		}
		m.markVacant(processes)
		watch.See(processes)
		s := Situation{Decision: policy.Decide(processes, listed.paused),
			Directory: uint64(listed.index), Pulses: pulses(processes)}
		m.publishDecision(s.Decision, listed)
		if r != nil {
			select {
			case settled := <-r.ended:
				pace.End(settled)
				r = nil
			default:
				// End the repair round if its plan is outdated. Also end it after DeadAfter, because only a new round
				// detects newly failed replicas.
				if pace.Outdated(s) || now-r.now >= m.DeadAfter {
					r.closing.Store(true)
				}
			}
		}
		if r == nil && pace.Begin(s) {
			begun := m.newRound(s.Decision, listed)
			begun.now, begun.outages, begun.stalls, begun.pulses = now, outages, stalls, s.Pulses
			running.Go(func() { begun.ended <- begun.run(ctx) })
			r = begun
		}
		select {
		case <-next:
		case <-ctx.Done():
			return
		}
	}
}

// poll checks which processes are alive, by asking each for a short status ([Pulse]). It waits at most one election
// timeout.
func (m *Loop) poll(ctx context.Context, listed []directory.Process) []Process {
	ctx, cancel := context.WithTimeout(ctx, m.ElectionTimeout)
	defer cancel()
	processes := make([]Process, len(listed))
	var calls sync.WaitGroup
	for i, p := range listed {
		calls.Go(func() {
			seen := Process{ID: p.ID, Zone: p.Zone, Drained: p.State != notice.Active,
				NoLeaders: p.NoLeaders}
			answer, err := m.Endpoint.Call(ctx, p.Peer(), pulseService, nil)
			seen.Heard = err == nil && json.Unmarshal(answer, &seen.Pulse) == nil
			processes[i] = seen
		})
	}
	calls.Wait()
	return processes
}

// markVacant sets [Process.IsVacant].
func (m *Loop) markVacant(processes []Process) {
	m.Read(func(s *directory.State) {
		for i := range processes {
			p := &processes[i]
			p.IsVacant = !p.Heard
			for g := range s.Groups() {
				if !p.IsVacant {
					break
				}
				p.IsVacant = !g.Lists(p.ID)
			}
		}
	})
}

func pulses(processes []Process) map[raft.PeerID]Pulse {
	all := map[raft.PeerID]Pulse{}
	for _, p := range processes {
		all[p.ID] = p.Pulse
	}
	return all
}
