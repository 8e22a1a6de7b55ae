// Package statefulset is what a member knows and decides as a pod of a Kubernetes StatefulSet: when
// it may stop, whether it leaves for good, and whether it may bootstrap its group. The decisions
// are pure functions, and [Set] asks the API server for their facts. deploy/chart grants it that.
package statefulset

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"
)

// patience is for how long the pods' readiness must stay the same before a pod that is not ready
// acts on it. That outlasts an election, and the time that a probe needs to see a pod stop.
const patience = 20 * time.Second

// Pod is what Kubernetes says about a pod.
type Pod struct {
	Ready   bool
	Deleted time.Time     // when that was asked for, in whole seconds; zero: it is to keep running
	Grace   time.Duration // from then until it is killed
}

// View is a StatefulSet at one moment.
type View struct {
	Replicas int
	Pods     map[int]Pod // by ordinal
}

// Facts is what a pod knows that was told to stop. Its View must be taken a second after that or
// later, so that it has all pods that were deleted in the same second.
type Facts struct {
	View
	Steady  time.Duration // for how long the same pods have been seen to be ready
	changed time.Time

	Self    int
	Voters  int // that each group has
	Members int // of the group, or of the cluster's directory
	// Trouble is a problem that the member sees in another one. It may know before Kubernetes does.
	Trouble string
	// Needs is the time since the signal, plus what a graceful shutdown may take.
	Needs time.Duration
	// Leaving: it has begun to leave. It finishes that, even if the set has grown again.
	Leaving bool
}

// See takes in a new view.
func (f *Facts) See(v View, now time.Time) {
	if f.changed.IsZero() || !slices.Equal(f.ready(), v.ready()) {
		f.changed = now
	}
	f.View, f.Steady = v, now.Sub(f.changed)
}

// ready returns the ordinals of the pods that are ready, in order.
func (v View) ready() []int {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(v.Pods)),
		func(i int) bool { return !v.Pods[i].Ready })
}

// Action is what a pod does next.
type Action int

// The actions.
const (
	Stop  Action = iota // shut down gracefully, and stay a member
	Wait                // keep serving, and decide again
	Leave               // hand over all votes and replicas, and then stop
)

// Decide returns what a pod does that was told to stop, and why.
//
// Pods that stay members stop one at a time, in the order of their deletion, and only while all
// others are ready. Pods that leave go first, and all at once: to hand over is safe at any time.
//
// A pod that is not ready may still have a vote that the others need, so it waits for them, too.
// But since they all wait for it, it goes before those that were deleted earlier.
func Decide(f *Facts) (_ Action, why string) {
	self := f.Pods[f.Self]
	stay := max(f.Replicas, f.Voters) // fewer could not take over
	switch {
	case f.Replicas == 0:
		return Stop, "the StatefulSet is scaled to zero"
	case self.Deleted.IsZero():
		return Stop, "Kubernetes does not wait for this pod"
	case f.Needs >= self.Grace:
		return Stop, "the grace period is about to end"
	case f.Self >= stay || f.Leaving:
		return Leave, "the StatefulSet is scaled down"
	case len(f.ready()) == 0 && f.Steady >= patience:
		return Stop, "no pod is ready, and a restart may mend that"
	}
	for i := range stay {
		if _, exists := f.Pods[i]; !exists {
			return Wait, fmt.Sprintf("pod %d does not exist", i)
		}
	}
	for _, i := range slices.Sorted(maps.Keys(f.Pods)) {
		switch p := f.Pods[i]; {
		case i == f.Self:
		case i >= stay:
			return Wait, fmt.Sprintf("pod %d is leaving", i)
		case !p.Ready:
			return Wait, fmt.Sprintf("pod %d is not ready", i)
		case self.Ready && !p.Deleted.IsZero() && cmp.Or(p.Deleted.Compare(self.Deleted), f.Self-i) < 0:
			return Wait, fmt.Sprintf("pod %d stops first", i)
		}
	}
	switch {
	case f.Members > len(f.Pods):
		return Wait, "a pod is gone without a handover, and has not been replaced yet"
	case !self.Ready && f.Steady < patience:
		return Wait, "this pod is not ready, and another one may have begun to stop"
	case self.Ready && f.Trouble != "": // otherwise the trouble is probably its own
		return Wait, f.Trouble
	}
	return Stop, "all other pods are ready"
}

// Permit is the right to bootstrap a group. It is kept in a ConfigMap that outlives pods, volumes
// and the release. It is claimed once, for a random ticket that one volume holds until the group
// exists. So a group is founded once, whatever is lost later.
type Permit struct {
	Ticket   string // that has claimed it; empty: none has
	Withheld bool   // from further claims: the chart has seen volumes or a ticket
	version  string // of the ConfigMap
}

// Step is what a pod does about the bootstrap.
type Step int

// The steps.
const (
	Join      Step = iota // wait for the group
	Claim                 // store a ticket, try to claim the permit with it, and decide again
	Bootstrap             // order the bootstrap, and remove the ticket once the group exists
)

// Next returns the step of a pod whose volume holds that ticket, or none.
func (p Permit) Next(ticket string) Step {
	switch {
	case p.Ticket == "" && !p.Withheld:
		return Claim
	case p.Ticket != "" && p.Ticket == ticket:
		return Bootstrap
	}
	return Join
}
