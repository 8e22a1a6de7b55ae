package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"sync/atomic"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/logs"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// Every process is a member of the directory, and the autopilot chooses the voters. That member
// runs beside the Host, on the same transport. So the planner never takes it for a tenant, and it
// never sleeps: its leader knows which processes are alive.

const (
	// attemptTimeouts is for how many election timeouts one request to the directory may wait.
	attemptTimeouts = 5
	// retriesPerTimeout sets the pause after a request has failed.
	retriesPerTimeout = 10
)

func (c *Cluster) directoryPath() string { return filepath.Join(c.hostOpts.Dir, "directory") }

func (c *Cluster) launchDirectory() error {
	h, o := &c.hostOpts, &c.opts
	labels := map[string]string{}
	if maps.Copy(labels, o.Labels); o.Zone != "" {
		labels[autopilot.ZoneLabel] = o.Zone
	}
	if o.HoldVersion {
		c.dir.HoldVersion()
	} else {
		labels = withFeatures(h.ID, labels)
	}
	var member atomic.Pointer[node.Node]
	pilot, err := autopilot.Launch(c.life, node.Options{
		ID: h.ID, Cluster: h.Cluster, Group: directory.GroupID, Dir: c.directoryPath(),
		Transport: h.Transport, Logger: cmp.Or(h.Logger, logs.Default()), StateMachine: c.dir,
		Version: directory.Version, Labels: labels, Bootstrap: c.bootstrapMode(),
		ElectionTimeout: h.ElectionTimeout, HeartbeatInterval: h.HeartbeatInterval,
		SuspicionTimeout: h.SuspicionTimeout,
	}, autopilot.Options{
		Seeds: o.Seeds, SeedName: o.SeedName, LookupHost: o.LookupHost,
		Expect: o.Replicas, Voters: o.Replicas, DeadAfter: o.DeadAfter,
		Admit: func(a autopilot.Applicant) error {
			if n := member.Load(); n != nil {
				return c.admit(a, n.Status().Configuration)
			}
			return o.Admit(a)
		},
	})
	if err != nil {
		return fmt.Errorf("cluster: %w", err)
	}
	c.pilot = pilot
	bridge.SetNeedsLeader(pilot, c.needsLeader)
	bridge.SetMet(pilot, c.met.add)
	c.spawn(func() {
		n, err := pilot.Wait()
		member.Store(n)
		if close(c.launched); err == nil {
			<-n.Done()
			err = n.Err()
		}
		if err != nil && c.life.Err() == nil {
			c.log.Error("cluster: this process has lost its member of the directory. Its groups serve "+
				"on, but it learns of no change, and counts as dead. Remove the cause and restart it; if "+
				"the data is damaged, delete the folder first", "folder", c.directoryPath(), "error", err)
		}
	})
	return nil
}

// bootstrapMode keeps a process with a cluster's groups from founding a directory by itself. Theirs
// may still exist, on a process that starts later.
func (c *Cluster) bootstrapMode() node.BootstrapMode {
	for id := range c.host.Stored() {
		if directory.Made(id) {
			return node.BootstrapNever
		}
	}
	return c.opts.Bootstrap
}

// admit keeps the directory's configuration within the limit of processes.
func (c *Cluster) admit(a autopilot.Applicant, conf raft.Configuration) error {
	if _, listed := conf.Peer(a.ID); !listed && len(conf.Members()) >= directory.MaxProcesses {
		return errTooManyProcesses
	}
	return c.opts.Admit(a)
}

var errTooManyProcesses = errors.New("the cluster has 256 processes, which is the limit; stop " +
	"one and wait for Options.DeadAfter, or start another cluster")

// member returns this process's member of the directory, once that runs.
func (c *Cluster) member(ctx context.Context) (*node.Node, error) {
	select {
	case <-c.launched:
		if c.life.Err() != nil {
			return nil, raft.ErrStopped
		}
		return c.pilot.Wait()
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: this process has not found its cluster: %s", context.Cause(ctx),
			c.pilot.Doing())
	}
}

// ask repeats a request to the directory until it succeeds, or ctx or the member ends.
func (c *Cluster) ask(ctx context.Context, f func(context.Context, *node.Node) error) error {
	ctx, cancel := c.bound(ctx)
	defer cancel()
	n, err := c.member(ctx)
	if err != nil {
		return err
	}
	for {
		attempt, cancel := context.WithTimeout(ctx, attemptTimeouts*c.timeout)
		err := f(attempt, n)
		cancel()
		switch {
		case err == nil:
			return nil
		case n.Err() != nil && errors.Is(err, raft.ErrFailed), errors.Is(err, raft.ErrTooLarge),
			errors.Is(err, raft.ErrVersion):
			return fmt.Errorf("the directory: %w", err)
		case !sleep(ctx, c.timeout/retriesPerTimeout):
			return fmt.Errorf("%w: the directory does not answer: %v", context.Cause(ctx), err)
		}
	}
}

// propose has the directory apply a command, perhaps more than once, and returns when this
// process's copy has it. The error is a refusal from package directory, or leaves the outcome open.
// It wraps [raft.ErrVersion] if the command has to wait until all processes are upgraded.
func (c *Cluster) propose(ctx context.Context, cmd directory.Command) error {
	if err := cmd.Check(); err != nil {
		return err
	}
	var refusal error
	err := c.ask(ctx, func(ctx context.Context, n *node.Node) (err error) {
		refusal, err = c.proposeOnce(ctx, n, cmd)
		return err
	})
	return cmp.Or(err, refusal)
}

func (c *Cluster) proposeOnce(
	ctx context.Context, n *node.Node, cmd directory.Command,
) (refusal, err error) {
	cmd = cmd.For(c.dir.version.Load())
	var needs uint32 // to the Raft group, version 1 of the format is no version
	if cmd.Version() > 1 {
		needs = cmd.Version()
	}
	begun := c.dir.beginSync()
	result, err := n.Apply(ctx, cmd.Encode(), node.NeedsVersion(needs))
	if refusal, _ = result.Value.(error); err == nil {
		c.dir.confirm(begun, nil)
	}
	return refusal, err
}

// upgraded reports whether all processes run this release, and can no longer go back. It asks
// nobody, so it may be late.
func (c *Cluster) upgraded() bool { return c.dir.version.Load() >= directory.Version }

// await returns when the copy satisfies a condition, or with the cause for which ctx has ended.
func (c *Cluster) await(ctx context.Context, holds func(*directory.State) bool) error {
	for {
		changed, ok := c.dir.changed(), false
		if c.dir.read(func(s *directory.State) { ok = holds(s) }); ok {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// awaitGroup is await for the record of one name. It returns the last record that it has seen.
func (c *Cluster) awaitGroup(
	ctx context.Context, name string, holds func(directory.Group) bool,
) (directory.Group, error) {
	changed, stop := c.dir.follow(name)
	defer stop()
	for {
		g := c.dir.group(name)
		if holds(g) {
			return g, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return g, context.Cause(ctx)
		}
	}
}

// whileLeading calls f each time that this process has become the directory's leader, and its copy
// is current. The context ends soon after the leadership, so two leaders' calls may overlap.
func (c *Cluster) whileLeading(f func(ctx context.Context, member *node.Node)) {
	c.spawn(func() {
		n, err := c.member(c.life)
		if err != nil {
			return
		}
		var term raft.Term // in which f runs
		stop := func() {}
		for e := range n.Events(c.life) {
			leads := e.Status.Role == node.Leader
			if leads && e.Status.Term == term {
				continue
			}
			stop()
			if term, stop = 0, func() {}; !leads {
				continue
			}
			ctx, cancel := context.WithCancel(c.life)
			returned := make(chan struct{})
			term, stop = e.Status.Term, func() { cancel(); <-returned }
			go func() {
				defer close(returned)
				if c.sync(ctx) == nil {
					f(ctx, n)
				}
			}()
		}
		stop()
	})
}

// keepRegistered tells the directory of this run of the process, and again if it was forgotten.
func (c *Cluster) keepRegistered() {
	keeper := notice.Unwrap(c.host)
	self := directory.Process{
		ID: c.hostOpts.ID, Addr: c.hostOpts.Transport.Addr(), Zone: c.opts.Zone, Labels: c.opts.Labels,
		MaxGroups: keeper.MaxGroups(), Run: c.run,
	}
	missing := func(s *directory.State) bool {
		p, _ := s.Process(self.ID)
		return p.Run != c.run
	}
	if c.sync(c.life) != nil {
		return
	}
	c.awaitClaims()
	c.awaitMet()
	for warned := false; c.await(c.life, missing) == nil; {
		self.State = keeper.Board().State(self.ID) // a drain outlasts the directory's record
		empty, upgraded := c.isNew(), c.upgraded()
		err := c.propose(c.life, directory.Command{
			Join: &directory.Join{Process: self, Limit: directory.MaxProcesses, Empty: empty},
		})
		if err == nil && empty && !upgraded && c.drained(self.ID) {
			// Version 1 ignores Empty. It can end a drain, and refuses to end a retirement.
			active := &directory.SetState{ID: self.ID, State: notice.Active}
			_ = c.propose(c.life, directory.Command{SetState: active})
		}
		if errors.Is(err, directory.ErrFull) && !warned {
			warned = true
			c.log.Error("cluster: this process can't join", "error", errTooManyProcesses)
		} else if err != nil && !errors.Is(err, directory.ErrFull) {
			return // the member has ended
		}
		if !sleep(c.life, attemptTimeouts*c.timeout) {
			return
		}
	}
}
