package statefulset

import (
	"maps"
	"slices"
	"time"
)

// broken returns the ordinals of the pods that have been unready for longer than an election explains, in order.
func (v View) broken(now time.Time) []int {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(v.Pods)),
		func(i int) bool { return !lasted(v.Pods[i].UnreadySince, now) })
}

func lasted(since, now time.Time) bool { return !since.IsZero() && now.Sub(since) >= patience }

// ToReplace returns the ordinals of the broken pods that must be deleted for a rollout to reach them.
//
// Kubernetes replaces pods from the highest ordinal down, and waits until each new pod is ready. That never happens
// while a majority is broken. With a single broken pod the rollout stalls too, because [Decide] lets no other pod stop.
// So the pods that run delete the pods that are both broken and outdated, and Kubernetes recreates those
// pods from the newest revision. A deleted pod that still runs waits for its turn as usual.
//
// The newest revision may itself be the broken one, and an outdated pod may yet recover. Therefore ToReplace picks only
// one pod, until a pod of the newest revision has kept running for some time.
func (v View) ToReplace(now time.Time) []int {
	broken := slices.DeleteFunc(v.broken(now), func(i int) bool { return !v.Pods[i].Outdated })
	var tried, proven bool
	for _, p := range v.Pods {
		if !p.Outdated {
			tried, proven = true, proven || lasted(p.RunningSince, now)
		}
	}
	if !proven {
		// A missing pod is about to be created from the newest revision.
		if tried || len(v.Pods) < v.Replicas || len(broken) == 0 {
			return nil
		}
		broken = []int{v.leastNeeded(broken)}
	}
	return slices.DeleteFunc(broken, func(i int) bool { return !v.Pods[i].Deleted.IsZero() })
}

// ToReplaceByHand returns the ordinals of the broken pods that an operator is advised to stop without waiting. While
// any pod is ready, the quorum may depend on the vote of a broken pod, so the advice names one pod at a time.
func (v View) ToReplaceByHand(now time.Time) []int {
	broken := v.broken(now)
	if len(broken) > 1 && len(v.Ready()) > 0 {
		return []int{v.leastNeeded(broken)}
	}
	return broken
}

// leastNeeded returns the ordinal of the pod that is least likely to be voting. The list must not be empty.
func (v View) leastNeeded(ordinals []int) int {
	first := slices.IndexFunc(ordinals, func(i int) bool { return !v.Pods[i].runs() })
	if first < 0 {
		first = slices.IndexFunc(ordinals, func(i int) bool { return v.Pods[i].Unreachable })
	}
	return ordinals[max(0, first)]
}
