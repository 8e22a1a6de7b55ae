package statefulset

import (
	"maps"
	"slices"
	"time"
)

// broken returns the sorted ordinals of the pods that have been unready for too long for a leader election to be the
// cause.
func (v View) broken(now time.Time) []int {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(v.Pods)),
		func(i int) bool { return !lasted(v.Pods[i].UnreadySince, now) })
}

func lasted(since, now time.Time) bool { return !since.IsZero() && now.Sub(since) >= patience }

// ToReplace returns the ordinals of the broken (long unready) pods that must be deleted to unblock a rollout.
//
// Kubernetes replaces pods from the highest ordinal down, and waits until each new pod is ready. No pod becomes ready
// while a majority is broken. Even one broken pod stalls the rollout, because [Decide] lets no other pod stop. So the
// running pods delete the broken pods of older revisions, and Kubernetes recreates them from the newest revision. A
// deleted pod that is still running stops only when Decide allows it.
//
// The newest revision may itself be faulty, and an old pod may still recover. So ToReplace picks only one pod, until a
// pod of the newest revision has kept running for some time.
func (v View) ToReplace(now time.Time) []int {
	broken := slices.DeleteFunc(v.broken(now), func(i int) bool { return !v.Pods[i].Outdated })
	var tried, proven bool
	for _, p := range v.Pods {
		if !p.Outdated {
			tried, proven = true, proven || lasted(p.RunningSince, now)
		}
	}
	if !proven {
		// Try the newest revision on only one pod. A missing pod counts as that attempt, because Kubernetes is about to
		// create it from the newest revision.
		if tried || len(v.Pods) < v.Replicas || len(broken) == 0 {
			return nil
		}
		broken = []int{v.leastNeeded(broken)}
	}
	return slices.DeleteFunc(broken, func(i int) bool { return !v.Pods[i].Deleted.IsZero() })
}

// ToReplaceByHand returns the ordinals of the long-unready pods that an operator should be advised to delete. While any
// pod is ready, it returns at most one, because the quorum may depend on the votes of unready pods.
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
