package statefulset

import (
	"maps"
	"slices"
	"time"
)

// livenessTime is the longest time that the liveness probe of deploy/chart needs to detect a frozen container.
const livenessTime = 70 * time.Second

// mayBeFrozen reports whether the pod's container has stopped being ready so recently that the liveness probe may still
// restart it. Deleting the pod would end that probe, and a frozen process would then stay for its whole grace period.
func (p Pod) mayBeFrozen(now time.Time) bool {
	return p.runs() && p.RunningSince.Before(p.UnreadySince) && now.Sub(p.UnreadySince) < livenessTime
}

// broken returns the sorted ordinals of the pods that have been unready for too long for a leader election to be the
// cause.
func (v View) broken(now time.Time) []int {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(v.Pods)),
		func(i int) bool { return !lasted(v.Pods[i].UnreadySince, now) })
}

func lasted(since, now time.Time) bool { return !since.IsZero() && now.Sub(since) >= patience }

// ToReplace returns the ordinals of the outdated, long-unready pods that must be deleted to unblock a rollout.
// Kubernetes then recreates them from the newest revision.
//
// One such pod stalls a rollout, because [Decide] lets no other pod stop. If they are a majority, no new pod becomes
// ready, and Kubernetes waits forever. Deleting a running pod is safe, because it stops only when Decide allows it.
//
// The newest revision may be faulty too, and an old pod may still recover. So only one pod is replaced until the newest
// revision has run for some time.
func (v View) ToReplace(now time.Time) []int {
	broken := slices.DeleteFunc(v.broken(now), func(i int) bool { return !v.Pods[i].Outdated })
	var tried, proven bool
	for _, p := range v.Pods {
		if !p.Outdated {
			tried, proven = true, proven || lasted(p.RunningSince, now)
		}
	}
	if !proven {
		// The newest revision may be faulty, so try it on only one pod. If a pod is missing, Kubernetes is already
		// about to do that.
		if tried || len(v.Pods) < v.Replicas || len(broken) == 0 {
			return nil
		}
		broken = []int{v.leastNeeded(broken)}
	}
	return slices.DeleteFunc(broken, func(i int) bool {
		return !v.Pods[i].Deleted.IsZero() || v.Pods[i].mayBeFrozen(now)
	})
}

// DeadNodes returns the sorted names of the unreachable nodes that have pods. Deleting those pods has no effect, because
// Kubernetes waits for the node's confirmation.
func (v View) DeadNodes() (names []string) {
	for _, p := range v.Pods {
		if p.Unreachable {
			names = append(names, p.Node)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// ToReplaceByHand returns the ordinals of the long-unready pods that an operator should delete. While any pod is ready,
// it returns at most one, because unready pods may still be part of the quorum.
func (v View) ToReplaceByHand(now time.Time) []int {
	broken := v.broken(now)
	if len(broken) > 1 && len(v.Ready()) > 0 {
		return []int{v.leastNeeded(broken)}
	}
	return broken
}

// leastNeeded picks the pod that is least likely to contribute to a quorum: preferably one that is not running, and
// next one that is unreachable. The list must not be empty.
func (v View) leastNeeded(ordinals []int) int {
	first := slices.IndexFunc(ordinals, func(i int) bool { return !v.Pods[i].runs() })
	if first < 0 {
		first = slices.IndexFunc(ordinals, func(i int) bool { return v.Pods[i].Unreachable })
	}
	return ordinals[max(0, first)]
}
