package statefulset

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
)

func TestToReplace(t *testing.T) {
	long, briefly := noon.Add(-patience), noon.Add(-patience+time.Second)
	var (
		healthy  = Pod{Outdated: true, Ready: true, RunningSince: long}
		electing = Pod{Outdated: true, UnreadySince: briefly, RunningSince: long}
		unready  = Pod{Outdated: true, UnreadySince: long, RunningSince: long}
		broken   = Pod{Outdated: true, UnreadySince: long}
		deleted  = Pod{Outdated: true, UnreadySince: long, Deleted: noon}
		deadNode = Pod{Outdated: true, UnreadySince: long, RunningSince: long, Unreachable: true}
		frozen   = Pod{Outdated: true, UnreadySince: long, RunningSince: long.Add(-time.Hour)}
		stalled  = Pod{Outdated: true, UnreadySince: noon.Add(-livenessTime), RunningSince: long.Add(-time.Hour)}
		newRuns  = Pod{UnreadySince: long, RunningSince: long}
		newFails = Pod{UnreadySince: long, RunningSince: briefly}
	)
	for name, c := range map[string]struct {
		pods []Pod
		want []int
	}{
		"the new revision lacks only a quorum": {[]Pod{broken, broken, newRuns}, []int{0, 1}},
		"the new revision crashes":             {[]Pod{broken, healthy, newFails}, nil},
		"the new revision is untried":          {[]Pod{unready, broken, broken}, []int{1}},
		"the pod that will try it is deleted":  {[]Pod{deleted, broken, healthy}, nil},
		"the pod that will try it is missing":  {[]Pod{broken, healthy}, nil},
		"a dead node could not try it":         {[]Pod{deadNode, broken, unready}, []int{1}},
		"a pod is briefly unready":             {[]Pod{electing, healthy, newRuns}, nil},
		"the liveness probe may restart a pod": {[]Pod{frozen, stalled, newRuns}, []int{1}},
		"there is no rollout":                  {[]Pod{newFails, newRuns, newRuns}, nil},
	} {
		v := View{3, maps.Collect(slices.All(c.pods))}
		require.ElementsMatch(t, c.want, v.ToReplace(noon), name)
	}
}

func TestAdviceSparesUnreadyVoter(t *testing.T) {
	unready, crashed := Pod{UnreadySince: noon, RunningSince: noon}, Pod{UnreadySince: noon}
	advice := func(pods ...Pod) []int {
		return View{3, maps.Collect(slices.All(pods))}.ToReplaceByHand(noon.Add(patience))
	}
	require.Equal(t, []int{1}, advice(unready, crashed, Pod{Ready: true}))
	require.Equal(t, []int{0}, advice(unready, unready, Pod{Ready: true}))
	require.Equal(t, []int{0, 1, 2}, advice(unready, crashed, crashed))
}

// The node of pod 1 is dead, so pod 2 is ready only because the unready pod 0 votes.
func TestRolloutKeepsQuorumBesideDeadNode(t *testing.T) {
	pod := func(ordinal int, ready, containersReady string) string {
		return fmt.Sprintf(`{"metadata": {"name": "my-q-%d"}, "status": {
			"conditions": [{"type": "Ready", "status": %q, "lastTransitionTime": "2026-01-01T11:00:00Z"},
				{"type": "ContainersReady", "status": %q}],
			"containerStatuses": [{"name": "service", "state": {"running": {"startedAt": "2026-01-01T10:00:00Z"}}}]}}`,
			ordinal, ready, containersReady)
	}
	s := open(t, nil)
	s.client.Transport = answers{`{"spec": {"replicas": 3}, "status": {"updateRevision": "new"}}`,
		fmt.Sprintf("[%s, %s, %s]", pod(0, "False", "False"), pod(1, "False", "True"), pod(2, "True", "True"))}
	v, err := s.View(t.Context())
	require.NoError(t, err)
	require.Equal(t, []int{1}, v.ToReplace(noon))

	voter := v.Pods[0]
	voter.Deleted, voter.Grace = noon, time.Hour
	v.Pods[0] = voter
	action, why := Decide(&Facts{View: v, Steady: patience, Self: 0, Voters: 3})
	require.Equal(t, Wait, action, why)
}

// fault is what is wrong with a pod of the model.
type fault int

const (
	faultless fault = iota
	crashes
	votesButStaysUnready
	hangs
)

// modelPod is a pod of a rollout.
type modelPod struct {
	Pod
	fault    fault
	startsAt time.Time
	facts    Facts
}

// rollout models the kubelet, the StatefulSet controller and the pods' decisions. All pods are voters.
type rollout struct {
	pods   []*modelPod
	now    time.Time
	random *rand.Rand
}

func (r *rollout) view() View {
	v := View{len(r.pods), map[int]Pod{}}
	for i, p := range r.pods {
		v.Pods[i] = p.Pod
	}
	return v
}

func (r *rollout) create(i int, f fault) {
	r.pods[i] = &modelPod{
		Pod: Pod{UnreadySince: r.now}, fault: f, facts: Facts{Self: i, Voters: len(r.pods)},
		startsAt: r.now.Add(time.Duration(1+r.random.IntN(30)) * time.Second),
	}
}

func (r *rollout) delete(i int) {
	if p := r.pods[i]; p.Deleted.IsZero() {
		p.Deleted, p.Grace = r.now, time.Hour
	}
}

// probe starts the containers that are due, and updates each pod's readiness.
func (r *rollout) probe() {
	votes := 0
	for _, p := range r.pods {
		if p.fault != crashes && !r.now.Before(p.startsAt) {
			p.RunningSince = p.startsAt
			if p.fault != hangs {
				votes++
			}
		}
	}
	for _, p := range r.pods {
		p.Ready = p.fault == faultless && !p.RunningSince.IsZero() && votes > len(r.pods)/2
		if p.Ready {
			p.UnreadySince = time.Time{}
		} else if p.UnreadySince.IsZero() {
			p.UnreadySince = r.now
		}
	}
}

// control deletes the outdated pod with the highest ordinal, once all pods above it are ready.
func (r *rollout) control() {
	for i, p := range slices.Backward(r.pods) {
		if p.Outdated {
			r.delete(i)
		}
		if p.Outdated || !p.Ready {
			return
		}
	}
}

// act lets a pod make its decisions, and reports whether the pod is gone.
func (r *rollout) act(p *modelPod) (gone bool) {
	if p.RunningSince.IsZero() {
		return !p.Deleted.IsZero()
	}
	for _, i := range r.view().ToReplace(r.now) {
		r.delete(i)
	}
	if p.Deleted.IsZero() || p.Deleted.Equal(r.now) {
		return false
	}
	p.facts.See(r.view(), r.now)
	action, _ := Decide(&p.facts)
	return action == Stop
}

// Random pods are broken when a rollout begins. A good revision must reach all pods, and a crashing revision must not
// spread. In both cases, a ready pod stops only while all others are ready.
func TestRolloutReachesBrokenPods(t *testing.T) {
	slow.Test(t)
	for seed := range uint64(300) {
		r := &rollout{now: noon, random: rand.New(rand.NewPCG(seed, 0))}
		r.pods = make([]*modelPod, 3+2*r.random.IntN(2))
		for i := range r.pods {
			r.create(i, fault(max(0, r.random.IntN(6)-2)))
			r.pods[i].Outdated, r.pods[i].startsAt = true, noon
		}
		next, replaced := []fault{faultless, faultless, crashes}[seed%3], 0
		for range 600 {
			r.now = r.now.Add(time.Second)
			r.probe()
			r.control()
			if i := r.random.IntN(len(r.pods)); r.act(r.pods[i]) {
				if r.pods[i].Ready {
					require.Len(t, r.view().Ready(), len(r.pods), "seed %d: pod %d stops", seed, i)
				}
				r.create(i, next)
				replaced++
			}
		}
		if next == crashes {
			// Kubernetes picks one pod, and ToReplace may pick another.
			require.LessOrEqual(t, replaced, 2, "seed %d", seed)
		} else {
			require.Equal(t, len(r.pods), replaced, "seed %d", seed)
			require.Len(t, r.view().Ready(), len(r.pods), "seed %d", seed)
		}
	}
}
