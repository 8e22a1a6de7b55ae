package service

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/service/internal/statefulset"
	"github.com/jraft-go/jraft/typed"
)

// Two of five pods leave while pods are cut off, and Kubernetes fails. Right after that, their
// volumes are deleted and a third pod fails. Every group must still commit, and have all writes.
func TestLongPodsLeaveUnderFaults(t *testing.T) {
	if os.Getenv("JRAFT_LONG") != "1" {
		t.Skip("takes long; set JRAFT_LONG=1")
	}
	for seed := range uint64(8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			onPlatform(t, seed%2 == 1, func(p *platform) {
				leaveUnderFaults(p, rand.New(rand.NewPCG(seed, 0)))
			})
		})
	}
}

func leaveUnderFaults(p *platform, random *rand.Rand) {
	groups := p.spreadOverFive()
	writes := 0
	write := func() {
		writes++
		for i, g := range groups {
			got := 0
			p.await("a write", func() bool {
				ctx, cancel := context.WithTimeout(p.Context(), 5*time.Second)
				defer cancel()
				balance, err := deposit.Do(ctx, g, 1, typed.Key(fmt.Sprint(writes)))
				got = balance
				return err == nil
			})
			require.Equal(p, writes, got, "the writes of group %d", i)
		}
	}
	write()

	p.change(func() { p.view.Replicas = 3 })
	p.delete(3, time.Hour)
	p.delete(4, time.Hour)
	for round := 0; !p.ends(3, time.Second) || !p.ends(4, time.Second); round++ {
		require.Less(p, round, 100, "the pods don't leave")
		if round < 5 {
			outages := []error{nil, errors.New("the API server is down"), statefulset.ErrGone}
			p.change(func() { p.outage = outages[random.IntN(len(outages))] })
			p.network.Partition([]string{fmt.Sprintf("q-%d:1", random.IntN(5))})
			time.Sleep(time.Duration(random.IntN(8000)) * time.Millisecond)
			p.change(func() { p.outage = nil })
			p.network.Heal()
			time.Sleep(askPause)
		}
		write()
	}

	require.NoError(p, errors.Join(os.RemoveAll(p.volume(3)), os.RemoveAll(p.volume(4))))
	p.network.Partition([]string{fmt.Sprintf("q-%d:1", 1+random.IntN(2))})
	write()
}

// spreadOverFive adds two pods, and returns the groups once those pods have votes.
func (p *platform) spreadOverFive() (groups []typed.Target) {
	c, clustered := p.backend(0).(*cluster.Cluster)
	if !clustered {
		p.awaitMembers(3)
		p.scale(5)
		p.awaitMembers(5)
		n := p.backend(0).(*node.Node)
		_, err := n.ChangePeers(p.Context(),
			node.Promote("q-3"), node.Promote("q-4"), node.Demote("q-1"), node.Demote("q-2"))
		require.NoError(p, err)
		return []typed.Target{n}
	}
	for g := range 5 {
		require.NoError(p, c.Create(p.Context(), fmt.Sprint(g)))
		groups = append(groups, c.Group(fmt.Sprint(g)))
	}
	p.scale(5)
	p.await("the new pods have their share", p.balanced)
	return groups
}

// replicas counts those that a pod of a cluster runs.
func (p *platform) replicas(i int) int {
	return p.backend(i).(*cluster.Cluster).Host().Status().Running
}

func (p *platform) balanced() bool { return p.replicas(3) == 3 && p.replicas(4) == 3 }

func TestPodsLeaveAGroupAndReturn(t *testing.T) {
	slow.Test(t)
	onPlatform(t, false, func(p *platform) {
		p.spreadOverFive()
		p.scale(3)
		p.awaitMembers(3)

		require.NoError(p, os.RemoveAll(p.volume(4)))
		p.scale(5)
		p.awaitMembers(5)
	})
}

func TestPodsLeaveAClusterAndReturn(t *testing.T) {
	slow.Test(t)
	onPlatform(t, true, func(p *platform) {
		groups := p.spreadOverFive()
		p.scale(3)
		require.Equal(p, 3*len(groups), p.replicas(0)+p.replicas(1)+p.replicas(2))
		p.await("the verdict is good", func() bool {
			h, _ := p.backend(0).(*cluster.Cluster).Health(p.Context())
			return h.OK() && h.Spare == 1
		})

		require.NoError(p, os.RemoveAll(p.volume(4)))
		p.scale(5)
		p.await("the pods have their share again", p.balanced)
	})
}
