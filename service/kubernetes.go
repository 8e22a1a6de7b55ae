package service

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/service/internal/statefulset"
	"github.com/jraft-go/jraft/transport/tcptransport"
)

const (
	// statefulSetVariable is "true" in the pods of deploy/chart.
	statefulSetVariable = "JRAFT_STATEFULSET"
	// ticketFile is a file in the data directory. It stores the random token with which this pod claims the right to
	// bootstrap the group; see statefulset.Permit.
	ticketFile = "bootstrap-ticket"

	// askPause is the delay before each request to Kubernetes. It must be at least a second, so that the reply shows
	// all pods deleted in the same second as this one; see statefulset.Facts.
	askPause = time.Second
	// blindTime is how long a terminating pod waits before it stops without coordinating with the other pods. It
	// applies if Kubernetes has never answered, or keeps answering that the StatefulSet is gone.
	blindTime = 15 * time.Second
	// permitPause is how often, once the group exists, a pod rechecks the ConfigMap that grants the right to bootstrap.
	permitPause = 20 * time.Second
	// replacePause is the average time between checks for broken pods across the whole StatefulSet. Each pod waits this
	// long times the number of pods that share the work.
	replacePause = 3 * time.Second
)

// kubernetes is the part of a statefulset.Set that a pod needs while it runs.
type kubernetes interface {
	View(context.Context) (statefulset.View, error)
	Permit(context.Context) (statefulset.Permit, error)
	Claim(ctx context.Context, p statefulset.Permit, ticket string) error
	Delete(ctx context.Context, ordinal int, p statefulset.Pod) (deleted bool, _ error)
	DeleteCommand(ordinals ...int) string
}

// pod manages this process's life cycle in a Kubernetes StatefulSet: bootstrapping, stopping in order, and replacing
// broken pods. Package statefulset makes the decisions.
type pod struct {
	kubernetes
	log      *slog.Logger
	dir      string
	shutdown time.Duration // the longest that Server.Serve takes to shut down

	// Only the goroutine that stops the process uses the following fields.
	facts statefulset.Facts
	told  time.Time // when the pod was asked to stop
	// This is the last time at which the StatefulSet was not reported as gone.
	there time.Time
}

// openPod sets up the Kubernetes integration, and returns it with the transport options that it needs. It returns nil
// if the process does not run in a StatefulSet.
func (c *Config) openPod() (*pod, []tcptransport.Option, error) {
	if is, _ := truthOf(os.Getenv(statefulSetVariable)); !is {
		return nil, nil, nil
	}
	// Reject a witness. All pods share their settings, so all would be witnesses, and a witness never passes the
	// readiness probe.
	if c.Node.Witness {
		return nil, nil, fmt.Errorf("service: a pod of the chart can't be a witness: run the witness "+
			"outside the StatefulSet, without %s", statefulSetVariable)
	}
	host, _, _ := net.SplitHostPort(c.addr())
	server := net.JoinHostPort(os.Getenv("KUBERNETES_SERVICE_HOST"),
		os.Getenv("KUBERNETES_SERVICE_PORT"))
	set, err := statefulset.Open(host, server, statefulset.AccountDir)
	if err == nil && !c.hasSeeds() {
		err = errors.New("there are no seeds")
	}
	if err != nil {
		return nil, nil, fmt.Errorf("service: %s is set, but: %w", statefulSetVariable, err)
	}
	opts := []tcptransport.Option{mesh.Convert[tcptransport.Option](mesh.WithLookup(set.LookupIP))}
	c.tlsOptions = []tcptransport.Option{tcptransport.WithIdentity(set.Members)}
	return c.newPod(set, set.Self), opts, nil
}

func (c *Config) newPod(k kubernetes, ordinal int) *pod {
	return &pod{
		kubernetes: k, log: c.log(), dir: c.Node.Dir,
		shutdown: c.Drain + c.finishTimeout() + stopTime,
		facts:    statefulset.Facts{Self: ordinal, Voters: c.Autopilot.Voters},
	}
}

// bootstrap runs on pod 0, and bootstraps the group if it can claim a one-time permit in a ConfigMap. A deployment tool
// may reset the permit, so the pod keeps reclaiming it to prevent a second bootstrap.
func (p *pod) bootstrap(ctx context.Context, pilot *autopilot.Pilot) {
	for logged := false; ; logged = true {
		err := p.tryBootstrap(ctx, pilot.Bootstrap)
		if err == nil || !pause(ctx, askPause) {
			break
		}
		if !logged {
			p.log.Warn("service: can't tell yet whether the group is to be bootstrapped", "error", err)
		}
	}
	for pause(ctx, permitPause) {
		if pilot.Node() != nil {
			_ = p.tryBootstrap(ctx, pilot.Bootstrap) // retried in the next iteration
		}
	}
}

func (p *pod) tryBootstrap(ctx context.Context, order func(context.Context) error) error {
	file := filepath.Join(p.dir, ticketFile)
	for {
		permit, err := p.Permit(ctx)
		if err != nil {
			return err
		}
		// Ignoring a read error is safe: at worst the pod can't prove its right to bootstrap the group, and does not do
		// so.
		stored, _ := os.ReadFile(file)
		switch permit.Next(string(stored)) {
		case statefulset.Join:
			return nil
		case statefulset.Bootstrap:
			p.log.Info("service: this pod has the permit, and bootstraps the group unless that exists")
			if err := order(ctx); err != nil {
				return err
			}
			return os.Remove(file)
		case statefulset.Claim:
			// Reuse a stored token to claim the right to bootstrap. An earlier request with that token may still
			// succeed, even if it timed out.
			if len(stored) == 0 {
				stored = []byte(rand.Text())
				err = writeFile(file, stored)
			}
			if err == nil {
				err = p.Claim(ctx, permit, string(stored))
			}
			if err != nil {
				return err
			}
		}
	}
}

// replaceBroken deletes broken pods that stall a rollout, until ctx ends. It runs on every pod, since all others may be
// down. The polling interval grows with the number of ready pods, and with the size of the set, because each check
// costs a request for every pod.
func (p *pod) replaceBroken(ctx context.Context) {
	for sharers := 1; pause(ctx, time.Duration(sharers)*replacePause); {
		view, err := p.View(ctx)
		if err != nil {
			continue
		}
		sharers = max(1, len(view.Ready()), view.Replicas/4)
		for _, i := range view.ToReplace(time.Now()) {
			if deleted, err := p.Delete(ctx, i, view.Pods[i]); deleted {
				p.log.Info("service: deleted a broken pod, so that it gets the newest revision", "pod", i)
			} else if err != nil && ctx.Err() == nil {
				p.log.Warn("service: a broken pod stalls the rollout, and this pod could not delete it",
					"error", err, "run", p.DeleteCommand(i))
			}
		}
	}
}

// awaitTurn is called after the stop signal. It blocks until the state of the other pods allows this pod to shut down,
// or until ctx ends.
func (p *pod) awaitTurn(ctx context.Context, pilot *autopilot.Pilot) {
	p.told, p.there = time.Now(), time.Now()
	action := p.decideWhile(ctx, statefulset.Wait, pilot)
	p.facts.Leaving = action == statefulset.Leave
}

// leave moves this pod's group memberships to other pods, but only if a scale-down is removing this pod.
func (p *pod) leave(r *running) {
	if !p.facts.Leaving {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		p.decideWhile(ctx, statefulset.Leave, r.pilot)
		cancel()
	}()
	err := r.leave(ctx)
	cancel()
	<-watched
	if err != nil {
		p.log.Error("service: this pod stops before it has handed everything over. If raftctl members "+
			"shows unavailable groups, scale up again: its volume has their data", "error", err)
		return
	}
	p.log.Info("service: this pod has left, and its volume is no longer needed")
}

// decideWhile polls Kubernetes until statefulset.Decide chooses an action other than the given one, and returns it. It
// returns Stop when ctx ends. While Kubernetes is unreachable, it uses the last response.
func (p *pod) decideWhile(
	ctx context.Context, same statefulset.Action, pilot *autopilot.Pilot,
) statefulset.Action {
	for logged := ""; pause(ctx, askPause); {
		f := &p.facts
		view, err := p.View(ctx)
		if !errors.Is(err, statefulset.ErrGone) {
			p.there = time.Now()
		}
		switch {
		case ctx.Err() != nil:
			continue
		case err == nil:
			f.See(view, time.Now())
			f.Members, f.Trouble = checkOtherMembers(pilot.Node())
		case f.Pods != nil && time.Since(p.there) < blindTime:
			f.Trouble = err.Error()
		case time.Since(p.told) < blindTime:
			continue
		default:
			p.log.Warn("service: stopping without regard for the other pods", "error", err)
			return statefulset.Stop
		}
		f.Needs = time.Since(p.told) + p.shutdown
		action, why := statefulset.Decide(f)
		if action == statefulset.Wait {
			why += p.advice()
		}
		if why != logged && (action != statefulset.Leave || !f.Leaving) {
			logged = why
			p.log.Info("service: "+[...]string{"stopping", "waiting to stop", "leaving"}[action],
				"because", why)
		}
		if action != same {
			return action
		}
	}
	return statefulset.Stop
}

// advice tells an operator how to repair the pods for which this pod waits. It returns "" if no pod is broken.
func (p *pod) advice() string {
	if nodes := strings.Join(p.facts.DeadNodes(), " "); nodes != "" {
		return ". Kubernetes can't reach " + nodes + ". Bring that node back, or switch it off and release its pods: " +
			"kubectl taint node " + nodes + " node.kubernetes.io/out-of-service=nodeshutdown:NoExecute"
	}
	if broken := p.facts.ToReplaceByHand(time.Now()); len(broken) > 0 {
		return ". If a pod stays broken, roll back or correct the release, or replace the pod: " +
			p.DeleteCommand(broken...)
	}
	return ""
}

// checkOtherMembers counts the members of n's group, and describes a problem of another member, if there is any.
func checkOtherMembers(n *node.Node) (members int, trouble string) {
	if n == nil {
		return 0, ""
	}
	h, s := n.Health(), n.Status()
	members = len(s.Configuration.Members())
	for _, f := range h.Problems {
		if f.Member != s.ID && f.Kind != health.Certificate && f.Kind != health.Mismatched {
			return members, f.String()
		}
	}
	if len(h.Unconfirmed) > 0 {
		return members, fmt.Sprint(h.Unconfirmed[0], " has not been seen to work yet")
	}
	return members, ""
}

// pause sleeps for d. It returns false if ctx ends first.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// writeFile replaces a file, and syncs both the file and its directory.
func writeFile(name string, text []byte) error {
	files := vfs.OS()
	if err := files.MkdirAll(filepath.Dir(name)); err != nil {
		return err
	}
	_ = files.Remove(name) // if this fails, Create reports the error
	f, err := files.Create(name)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(text, 0)
	return errors.Join(err, f.Sync(), f.Close(), files.SyncDir(filepath.Dir(name)))
}
