package service

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/internal/badsetting"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/service/internal/inspect"
	"github.com/jraft-go/jraft/typed"
)

// never is a value for cluster.Options.DeadAfter so long that an unreachable process is never replaced. Zero can't be
// used for that, because it selects the default.
const never = 100 * 365 * 24 * time.Hour

// RunCluster is like [Run], but for a service with many groups, which the program's handlers create, delete and call by
// name. It runs one process of a [cluster.Cluster], with the same flags, safe defaults, probes and graceful shutdown as
// Run. [admin.ClusterHandler] serves the routes below /raft/. A program that does not call RunCluster does not link the
// cluster's code.
//
// --voters sets the number of replicas of each group, and "--label zone=NAME" sets the process's zone. If seed
// addresses are configured, the process joins the cluster through them, or waits for "raftctl bootstrap". Until then
// its readiness probe fails, and calls to the cluster block. Without seed addresses it forms a single-process cluster,
// which is allowed only on loopback, and which opens no port for other processes unless it has TLS.
//
// The per-group options in Config.Node, such as Snapshot and State, apply to every group. Group, Peers, Learners, Store,
// Snapshots and Witness must not be set. The optional adjust functions may change the options that RunCluster has
// derived from the Config, for instance to raise MaxGroups.
func RunCluster[S any](
	ctx context.Context, config *Config, app *typed.App[S],
	routes func(*cluster.Cluster, *http.ServeMux),
	adjust ...func(*node.HostOptions, *cluster.Options),
) error {
	c := *config
	c.Node.Version = app.Version()
	if c.inspects() {
		return c.inspect(ctx, app.NewMachine(), inspect.ReadGroupList)
	}
	if err := c.checkCluster(); err != nil {
		return badsetting.Mark(err)
	}
	launch := func(ctx context.Context, s *Server) (*running, error) {
		host, opts := c.adjustedOptions(adjust...)
		process, err := cluster.Start(ctx, host, app, opts)
		if err != nil {
			return nil, err
		}
		s.HandleAdmin(func(o ...admin.Option) http.Handler {
			return admin.ClusterHandler(process, o...)
		})
		return runProcess(process, host.Dir), nil
	}
	return c.run(ctx, launch, func(b Backend, mux *http.ServeMux) {
		routes(b.(*cluster.Cluster), mux)
	})
}

func (c *Config) checkCluster() error {
	n := &c.Node
	if n.Witness {
		return errors.New("service: a cluster can't have a witness, only a service with one group can: " +
			"start this process without --witness")
	}
	if n.Group != "" || len(n.Peers)+len(n.Learners) > 0 || n.Store != nil || n.Snapshots != nil {
		return errors.New("service: a cluster chooses its groups, their members and their stores: " +
			"leave Group, Peers, Learners, Store and Snapshots of Config.Node unset")
	}
	if !c.hasSeeds() && !c.isAlone() {
		return errors.New("service: with Node.Bootstrap, a cluster needs --seeds or --seed-name")
	}
	return nil
}

// adjustedOptions derives the cluster's options from c, and lets the callbacks passed to [RunCluster] modify them. It
// then adds the defaults that depend on the modified options.
func (c *Config) adjustedOptions(
	adjust ...func(*node.HostOptions, *cluster.Options),
) (node.HostOptions, cluster.Options) {
	host, opts := c.clusterOptions()
	for _, f := range adjust {
		f(&host, &opts)
	}
	configure := opts.Configure
	opts.Configure = func(group string, o *node.Options) {
		// A program that replaces Configure must neither move to memory unawares, nor override --typed-state=memory.
		o.State = c.Node.State
		o.RememberCommit = c.Node.RememberCommit
		if configure != nil {
			configure(group, o)
		}
		if c.stateLocation == inMemory {
			o.State = nil
		}
		c.compareByDefault(o)
	}
	return host, opts
}

// clusterOptions splits c into options for the Host, the cluster and each group. c's defaults must be filled in.
func (c *Config) clusterOptions() (node.HostOptions, cluster.Options) {
	n, a := &c.Node, &c.Autopilot
	host := node.HostOptions{
		ID: n.ID, Cluster: n.Cluster, Dir: n.Dir, Transport: n.Transport, Logger: n.Logger,
		ElectionTimeout: n.ElectionTimeout, HeartbeatInterval: n.HeartbeatInterval,
		SuspicionTimeout: n.SuspicionTimeout,
	}
	opts := cluster.Options{
		Seeds: a.Seeds, SeedName: a.SeedName, LookupHost: a.LookupHost, Admit: a.Admit,
		Bootstrap: n.Bootstrap, Replicas: a.Voters, DeadAfter: cmp.Or(a.DeadAfter, never),
		Zone: n.Labels[autopilot.ZoneLabel], Labels: n.Labels,
		KeepSlowLeader: n.KeepSlowLeader, AllowOverload: n.AllowOverload,
		Configure: func(_ string, o *node.Options) {
			own := *n
			own.ID, own.Cluster, own.Dir, own.Transport, own.Logger = "", "", "", nil, nil
			own.ElectionTimeout, own.HeartbeatInterval, own.SuspicionTimeout = 0, 0, 0
			// Labels describe the whole process, so don't copy them into each group's options.
			own.Labels = nil
			own.Group, own.StateMachine = o.Group, o.StateMachine
			own.KeepSlowLeader, own.AllowOverload = o.KeepSlowLeader, o.AllowOverload
			*o = own
		},
	}
	if c.isAlone() {
		opts.Seeds, opts.Replicas = []string{n.Transport.Addr()}, 1
		if opts.Admit == nil {
			// Letting any process join is safe here, because a single-process cluster has either TLS or no port.
			opts.Admit = autopilot.AdmitAll
		}
	}
	return host, opts
}
