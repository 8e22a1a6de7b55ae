package service

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service/internal/statefulset"
	"github.com/jraft-go/jraft/transport"
)

// platform is a StatefulSet in virtual time. Its pods serve no HTTP, and are ready while they run.
type platform struct {
	*testing.T
	clustered bool
	network   *transport.Network
	dir       string
	processes map[int]*process

	mu     sync.Mutex
	view   statefulset.View
	permit statefulset.Permit
	outage error
}

type process struct {
	signal  func()
	backend chan Backend
	ended   chan struct{}
}

func onPlatform(t *testing.T, clustered bool, f func(*platform)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := &platform{T: t, clustered: clustered, network: transport.NewNetwork(1), dir: t.TempDir(),
			processes: map[int]*process{}, view: statefulset.View{Pods: map[int]statefulset.Pod{}}}
		defer p.scale(0)
		p.scale(3)
		f(p)
	})
}

func (p *platform) change(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
}

func (p *platform) View(context.Context) (v statefulset.View, err error) {
	p.change(func() { v.Replicas, v.Pods, err = p.view.Replicas, maps.Clone(p.view.Pods), p.outage })
	return v, err
}

func (p *platform) Permit(context.Context) (permit statefulset.Permit, err error) {
	p.change(func() { permit, err = p.permit, p.outage })
	return permit, err
}

func (p *platform) Claim(_ context.Context, _ statefulset.Permit, ticket string) error {
	p.change(func() { p.permit.Ticket = ticket })
	return errors.New("the answer is lost")
}

func (p *platform) Delete(_ context.Context, i int, _ statefulset.Pod) (bool, error) {
	p.change(func() { delete(p.view.Pods, i) })
	return true, nil
}

func (p *platform) DeleteCommand(ordinals ...int) string { return fmt.Sprint("delete ", ordinals) }

func (p *platform) volume(i int) string { return filepath.Join(p.dir, fmt.Sprint(i)) }

func (p *platform) start(i int) {
	id := fmt.Sprint("q-", i)
	port := p.network.Transport(id + ":1")
	c := &Config{Password: "secret", Drain: time.Second,
		Node: node.Options{ID: raft.PeerID(id), Dir: p.volume(i), Transport: port, Logger: quiet,
			Bootstrap: node.BootstrapNever, HeartbeatInterval: time.Second / 3},
		Autopilot: autopilot.Options{Seeds: []string{"q-0:1", "q-1:1", "q-2:1"}, Expect: 3, Voters: 3,
			Admit: autopilot.AdmitAll, StableAfter: time.Second}}
	s := &Server{config: *c, http: &http.Server{}, listener: closedListener{},
		ended: make(chan struct{}), endStreams: func() {}}
	s.guard = s.newGuard
	s.http.RegisterOnShutdown(func() { close(s.ended) })

	ctx, signal := context.WithCancel(context.Background())
	var r *running
	if p.clustered {
		host, opts := c.clusterOptions()
		started, err := cluster.Start(ctx, host, bank, opts)
		require.NoError(p, err)
		r = runProcess(started, host.Dir)
	} else {
		var err error
		c.Node.StateMachine = bank.NewMachine()
		r, err = c.launch(ctx, s)
		require.NoError(p, err)
	}
	own := &process{signal, make(chan Backend, 1), make(chan struct{})}
	p.processes[i] = own
	p.change(func() { p.view.Pods[i] = statefulset.Pod{Ready: true} })
	go func() {
		defer close(own.ended)
		_ = r.serve(ctx, s, c.newPod(p, i), func(b Backend, _ *http.ServeMux) { own.backend <- b })
		_ = port.Close()
		p.change(func() { delete(p.view.Pods, i) })
	}()
}

type closedListener struct{ net.Listener }

func (closedListener) Close() error { return nil }

func (p *platform) delete(i int, grace time.Duration) {
	p.change(func() {
		if pod, exists := p.view.Pods[i]; exists {
			pod.Deleted, pod.Grace = time.Now().Truncate(time.Second), grace
			p.view.Pods[i] = pod
		}
	})
	p.processes[i].signal()
}

// ends reports whether a process ends within a time.
func (p *platform) ends(i int, within time.Duration) bool {
	select {
	case <-p.processes[i].ended:
		return true
	case <-time.After(within):
		return false
	}
}

func (p *platform) scale(to int) {
	from := p.view.Replicas
	p.change(func() { p.view.Replicas, p.outage = to, nil })
	for i := from; i < to; i++ {
		p.start(i)
	}
	for i := to; i < from; i++ {
		p.delete(i, time.Hour)
	}
	for i := to; i < from; i++ {
		require.True(p, p.ends(i, time.Minute), "pod %d", i)
	}
}

// backend returns what a pod serves, or nil if it serves nothing within 20 seconds.
func (p *platform) backend(i int) Backend {
	select {
	case b := <-p.processes[i].backend:
		p.processes[i].backend <- b
		return b
	case <-time.After(20 * time.Second):
		return nil
	}
}

func (p *platform) await(what string, holds func() bool) {
	p.Helper()
	require.Eventually(p, holds, 2*time.Minute, time.Second, what)
}

// awaitMembers returns when the first pod sees a group of that size.
func (p *platform) awaitMembers(size int) {
	p.Helper()
	n := p.backend(0).(*node.Node)
	p.await("the members", func() bool {
		s := n.Status()
		return len(s.Configuration.Members()) == size && s.Leader.ID != "" && n.Health().OK()
	})
}

func TestPodsBootstrapOnce(t *testing.T) {
	onPlatform(t, false, func(p *platform) {
		time.Sleep(2 * time.Second)
		p.scale(0) // after the claim, and before the group exists
		require.FileExists(p, filepath.Join(p.volume(0), ticketFile))
		p.scale(3)
		p.awaitMembers(3)
		require.NoFileExists(p, filepath.Join(p.volume(0), ticketFile))

		p.change(func() { p.permit = statefulset.Permit{} }) // the ConfigMap is replaced
		time.Sleep(3 * permitPause)

		p.scale(0)
		require.NoError(p, os.RemoveAll(p.dir))
		p.scale(3)
		require.Nil(p, p.backend(0))
	})
}

func TestPodWithoutQuorumReplacesBrokenPods(t *testing.T) {
	onPlatform(t, false, func(p *platform) {
		p.scale(0)
		p.scale(1)
		broken := statefulset.Pod{Outdated: true, UnreadySince: time.Now()}
		p.change(func() {
			p.view.Pods = map[int]statefulset.Pod{0: {RunningSince: time.Now()}, 1: broken, 2: broken}
		})
		p.await("the broken pods are deleted", func() bool {
			v, _ := p.View(p.Context())
			return len(v.Pods) == 1
		})
	})
}

func TestAPodWaitsForTheOthers(t *testing.T) {
	slow.Test(t)
	onPlatform(t, false, func(p *platform) {
		p.awaitMembers(3)
		_, err := p.backend(1).(*node.Node).TransferLeadership(p.Context(), "q-1")
		require.NoError(p, err)
		p.delete(1, time.Hour)
		p.delete(2, time.Hour)
		require.True(p, p.ends(2, 5*time.Second))
		require.False(p, p.ends(1, 10*time.Second))

		p.change(func() { p.view.Pods[2] = statefulset.Pod{Ready: true} })
		require.False(p, p.ends(1, 5*time.Second), "the member knows better than Kubernetes")
		p.start(2)
		require.True(p, p.ends(1, 10*time.Second))

		p.delete(0, 30*time.Second)
		time.Sleep(3 * time.Second)
		p.change(func() { p.outage = errors.New("the API server is down") })
		require.False(p, p.ends(0, 10*time.Second))
		require.True(p, p.ends(0, 10*time.Second), "it stops before it is killed")

		p.delete(2, time.Hour)
		require.True(p, p.ends(2, blindTime+5*time.Second))
	})
}

func TestAPodWaitsThroughAFailedProbeAndADenial(t *testing.T) {
	onPlatform(t, false, func(p *platform) {
		p.awaitMembers(3)
		p.delete(2, time.Hour)
		require.True(p, p.ends(2, 10*time.Second))
		p.delete(1, time.Hour)
		p.change(func() { p.view.Pods[1] = statefulset.Pod{Deleted: time.Now(), Grace: time.Hour} })
		require.False(p, p.ends(1, 30*time.Second), "pod 0 needs its vote")

		p.change(func() { p.outage = statefulset.ErrGone })
		require.False(p, p.ends(1, blindTime-2*time.Second))
		require.True(p, p.ends(1, 10*time.Second))
	})
}
