// Package statefulset makes the decisions of a member that runs as a pod of a Kubernetes StatefulSet: when it may stop,
// whether it leaves permanently, whether it may bootstrap its group, and which broken pods it replaces. The decisions
// are pure functions, and [Set] fetches their inputs from the API server. deploy/chart grants the necessary permissions.
package statefulset

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"
)

// patience is how long pod readiness must stay unchanged before an unready pod may stop, or counts as broken. It is
// long enough for an election, and for a Kubernetes probe to detect a stopped pod.
const patience = 20 * time.Second

// Pod is what Kubernetes says about a pod.
type Pod struct {
	Ready   bool
	Deleted time.Time     // when deletion was requested, in whole seconds; zero if it wasn't
	Grace   time.Duration // time from Deleted until the pod is killed

	// Outdated is true if a rollout has yet to replace the pod with one of the StatefulSet's newest revision.
	Outdated bool
	// UnreadySince is when the pod was last ready, or else when it was created. It is zero while the pod is ready.
	UnreadySince time.Time
	// RunningSince is when the service's container last started. It is zero while that container does not run.
	RunningSince time.Time
	// Unreachable is true if the pod's node seems to be dead. Kubernetes then marks the pod as unready, but still lists
	// its containers as ready and running.
	Unreachable bool
	// Node is the name of the pod's node. It is empty until the pod is scheduled.
	Node string
	// version is the pod's resourceVersion.
	version string
}

func (p Pod) runs() bool { return !p.RunningSince.IsZero() }

// awaitsRepair reports whether the pod is running but unready, and a rollout has yet to replace it.
func (p Pod) awaitsRepair() bool { return p.runs() && !p.Unreachable && !p.Ready && p.Outdated }

// View is a StatefulSet at one moment.
type View struct {
	Replicas int
	Pods     map[int]Pod // by ordinal
}

// Facts holds the inputs of [Decide] for a pod that was asked to stop.
//
// Fetch the View at least a second after the stop request, so that it shows all pods deleted in the same second. Pods
// stop in order of deletion time, which has one-second precision.
type Facts struct {
	View
	Steady  time.Duration // how long the set of ready pods has been unchanged
	changed time.Time

	Self   int
	Voters int // number of voters in each group
	// Members is the size of the Raft group. With many groups, it refers to the one that stores the cluster's metadata.
	Members int
	// Trouble describes a problem that this member sees in another member, possibly before Kubernetes does.
	Trouble string
	// Needs is the termination grace period that the pod needs: the time since the stop signal, plus the longest
	// graceful shutdown.
	Needs time.Duration
	// Leaving is true once the pod has begun to give up its membership after a scale-down. It continues even if the
	// StatefulSet is scaled up again.
	Leaving bool
}

// See stores a new view of the StatefulSet, and updates how long the set of ready pods has been unchanged.
func (f *Facts) See(v View, now time.Time) {
	if f.changed.IsZero() || !slices.Equal(f.Ready(), v.Ready()) {
		f.changed = now
	}
	f.View, f.Steady = v, now.Sub(f.changed)
}

// others returns all pods except this one.
func (f *Facts) others() (pods []Pod) {
	for i, p := range f.Pods {
		if i != f.Self {
			pods = append(pods, p)
		}
	}
	return pods
}

// Ready returns the ordinals of the pods that are ready, in order.
func (v View) Ready() []int {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(v.Pods)),
		func(i int) bool { return !v.Pods[i].Ready })
}

// Action is what a pod does next.
type Action int

// These are the actions that [Decide] can choose for a pod that was asked to stop.
const (
	Stop  Action = iota // shut down gracefully, and stay a member
	Wait                // keep serving, and decide again
	Leave               // hand over all votes and replicas, and then stop
)

// Decide returns the next action for a pod that was asked to stop, and the reason.
//
// Pods removed by a scale-down go first, all at once, because handing over their votes is always safe. Restarting pods
// stop one at a time, in order of deletion, and only while all others are ready. Even an unready pod waits, because the
// quorum may need its vote.
//
// Two exceptions prevent deadlocks. An unready pod goes ahead of ready pods that were deleted earlier. And unready pods
// that a rollout replaces don't wait for each other to become ready.
func Decide(f *Facts) (_ Action, why string) {
	self := f.Pods[f.Self]
	// At least f.Voters pods must remain members after a scale-down, or no pod could take over a leaving pod's vote.
	stay := max(f.Replicas, f.Voters)
	switch {
	case f.Replicas == 0:
		return Stop, "the StatefulSet is scaled to zero"
	case self.Deleted.IsZero():
		return Stop, "Kubernetes does not wait for this pod"
	case f.Needs >= self.Grace:
		return Stop, "the grace period is about to end"
	case f.Self >= stay || f.Leaving:
		return Leave, "the StatefulSet is scaled down"
	case len(f.Ready()) == 0 && f.Steady >= patience:
		return Stop, "no pod is ready, and a restart may mend that"
	}
	for i := range stay {
		if _, exists := f.Pods[i]; !exists {
			return Wait, fmt.Sprintf("pod %d does not exist", i)
		}
	}
	for _, i := range slices.Sorted(maps.Keys(f.Pods)) {
		p := f.Pods[i]
		earlier := !p.Deleted.IsZero() && cmp.Or(p.Deleted.Compare(self.Deleted), f.Self-i) < 0
		switch {
		case i == f.Self:
		case i >= stay:
			return Wait, fmt.Sprintf("pod %d is leaving", i)
		case self.awaitsRepair() && p.awaitsRepair() && !earlier:
		case !p.Ready:
			return Wait, fmt.Sprintf("pod %d is not ready", i)
		case self.Ready && earlier:
			return Wait, fmt.Sprintf("pod %d stops first", i)
		}
	}
	switch {
	case f.Members > len(f.Pods):
		return Wait, "a pod is gone without a handover, and has not been replaced yet"
	case !self.Ready && f.Steady < patience:
		return Wait, "this pod is not ready, and another one may have begun to stop"
	// Only a ready pod waits because of a problem that it sees in another member. An unready pod is probably the cause
	// of that problem.
	case self.Ready && f.Trouble != "":
		return Wait, f.Trouble
	case slices.ContainsFunc(f.others(), Pod.awaitsRepair):
		return Stop, "the rollout replaces the unready pods in turn, although the quorum may need this pod's vote"
	}
	return Stop, "all other pods are ready"
}

// Permit is the right to bootstrap a group. It is kept in a ConfigMap that outlives pods, volumes and the Helm release.
// A pod claims the permit once, with a random ticket, and stores that ticket on its volume until the group exists. So a
// group is bootstrapped only once, even if pods or volumes are lost later.
type Permit struct {
	// Ticket is the random token of the pod that has claimed the right to bootstrap. It is empty if no pod has.
	Ticket string
	// Withheld stops pods from acquiring the right to bootstrap the group. The Helm chart sets it if volumes exist
	// already, or a pod had that right before.
	Withheld bool
	version  string // the ConfigMap's resourceVersion
}

// Step tells a starting pod whether to bootstrap the group, to claim the right to do so, or to join.
type Step int

// These are the steps that [Permit.Next] can choose for a starting pod.
const (
	// Join means that the pod must not bootstrap the group, and waits to join it.
	Join Step = iota
	// Claim means that the pod tries to acquire the right to bootstrap, and then decides again. It writes a random
	// token to its volume, and then to the [Permit].
	Claim
	// Bootstrap means that the pod has won the right to bootstrap the group. Afterwards it deletes its copy of the
	// [Permit]'s token.
	Bootstrap
)

// Next decides whether a pod may bootstrap the group. ticket is the random token with which the pod has applied for
// that right, if any.
func (p Permit) Next(ticket string) Step {
	switch {
	case p.Ticket == "" && !p.Withheld:
		return Claim
	case p.Ticket != "" && p.Ticket == ticket:
		return Bootstrap
	}
	return Join
}
