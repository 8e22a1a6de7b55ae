package protections

import (
	"fmt"
	"strings"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// kind is a kind of state machine.
type kind string

const (
	plainKind    kind = "plain"
	batchKind    kind = "BatchApplier"
	durableKind  kind = "durable"
	typedKind    kind = "typed"
	atomicKind   kind = "Atomic"
	isolatedKind kind = "Isolated"
)

var kinds = []kind{plainKind, batchKind, durableKind, typedKind, atomicKind, isolatedKind}

func (k kind) hasBatches() bool { return k == batchKind || k == durableKind }
func (k kind) hasTrials() bool  { return k == atomicKind || k == isolatedKind }
func (k kind) isTyped() bool    { return k == typedKind || k.hasTrials() }

// runs returns how often the leader runs each command.
func (k kind) runs() float64 {
	if k.hasTrials() {
		return 2
	}
	return 1
}

// hardware describes the machine of one member.
type hardware struct {
	region int
	// costFactor multiplies the cost of each command. It is 1 on the oldest machines, and less on newer ones.
	costFactor float64
	// logSync is the time for a write to the log, and commit the fixed time of each call of ApplyBatch.
	logSync, commit time.Duration
	priority        int
}

// deployment describes a group. Its first member leads when a workload begins.
type deployment struct {
	kind    kind
	members []hardware
	// A message takes the time near within a region, and otherwise the sum of the distances of both regions.
	near      time.Duration
	distances []time.Duration
	// jitter is the share by which a message may take longer.
	jitter float64
}

func drawDeployment(seed uint64) deployment {
	d := newDice(seed, forDeployment)
	p := drawEqualMachines(d, oneOf(d, kinds...))
	if d.chance(0.45) {
		p.spreadOverRegions(d)
	}
	if d.chance(0.6) {
		p.renewSomeMachines(d)
	}
	return p
}

// drawEqualMachines draws a group in one region.
func drawEqualMachines(d dice, k kind) deployment {
	p := deployment{kind: k, near: d.duration(100*us, 1500*us), distances: []time.Duration{0}, jitter: oneOf(d, 0, 0.05, 0.3)}
	h := hardware{costFactor: 1, logSync: d.duration(200*us, 8*ms)}
	if k.hasBatches() {
		h.commit = oneOf(d, d.duration(ms, 20*ms), d.duration(ms, 20*ms), d.duration(20*ms, 100*ms))
	}
	for range oneOf(d, 3, 3, 3, 5) {
		p.members = append(p.members, h)
	}
	if d.chance(0.4) {
		p.members[0].priority, p.members[1].priority = 10, oneOf(d, 0, 5)
	}
	if d.chance(0.15) {
		p.members[len(p.members)-1].priority = raft.Witness
	}
	return p
}

// spreadOverRegions puts the members into two regions near each other and a third that may be far, or into two regions.
func (p *deployment) spreadOverRegions(d dice) {
	p.distances = []time.Duration{d.duration(2*ms, 20*ms), d.duration(2*ms, 20*ms), d.duration(10*ms, 60*ms)}
	layout := oneOf(d, []int{0, 1, 2, 0, 1}, []int{0, 1, 2, 0, 1}, []int{0, 1, 2, 0, 1}, []int{0, 0, 2, 0, 2}, []int{2, 0, 1, 0, 1})
	for i := range p.members {
		p.members[i].region = layout[i]
	}
	p.jitter = min(p.jitter, 0.1)
}

// renewSomeMachines makes some machines up to ten times as fast. The first machine is the least likely to be new.
func (p *deployment) renewSomeMachines(d dice) {
	cost, disk := d.scale(0.1, 0.7), d.scale(0.1, 1)
	surely := 1 + d.IntN(len(p.members)-1)
	for i := range p.members {
		if h := &p.members[i]; i == surely || d.chance(0.2) {
			h.costFactor, h.commit, h.logSync = cost, rounded(times(h.commit, cost)), rounded(times(h.logSync, disk))
		}
	}
}

// delay returns the least time that a message takes from one member to another.
func (p *deployment) delay(from, to int) time.Duration {
	a, b := p.members[from].region, p.members[to].region
	if a == b {
		return p.near
	}
	return p.distances[a] + p.distances[b]
}

// serving returns the members that have a state machine, and so can be called.
func (p *deployment) serving() (members []int) {
	for i, h := range p.members {
		if h.priority != raft.Witness {
			members = append(members, i)
		}
	}
	return members
}

// theLeader stands for whichever member leads when a call begins.
const theLeader = -1

func nameOf(member int) string {
	if member == theLeader {
		return "the leader"
	}
	return fmt.Sprint("n", member+1)
}

func (p deployment) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s state machine; a message takes %v in a region, and regions have the distances %v; jitter %v",
		p.kind, p.near, p.distances, p.jitter)
	for i, h := range p.members {
		fmt.Fprintf(&b, "\n  %s: region %d, log sync %v, ", nameOf(i), h.region, h.logSync)
		if h.priority == raft.Witness {
			b.WriteString("witness")
		} else {
			fmt.Fprintf(&b, "%.2f of each cost, commit %v, priority %d", h.costFactor, h.commit, h.priority)
		}
	}
	return b.String()
}
