package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// Run runs one member of a service until ctx ends, or the process gets SIGINT or SIGTERM. It then
// shuts down as [Server.Serve] does, and returns nil; a second signal ends the process at once. It
// returns an error if the member can't start, or fails.
//
// When the member runs, Run calls routes, which registers the program's handlers and returns. Until
// then they answer 503. Paths below /raft/ belong to package admin.
//
// With seeds, the member has an autopilot: on its first start it joins the group, or waits for
// "raftctl bootstrap". Without seeds it is a group of one, which Run allows only on loopback. A
// program that sets Node.Peers or Node.Bootstrap instead of seeds manages the members itself.
func Run[S any](
	ctx context.Context, c *Config, app *typed.App[S], routes func(*node.Node, *http.ServeMux),
) error {
	own := *c
	own.Node.Version = app.Version()
	return RunMachine(ctx, &own, app.NewMachine(), routes)
}

// RunMachine is [Run] for a state machine that does not use package typed. Its version is
// Node.Version.
func RunMachine(
	ctx context.Context, config *Config, m fsm.StateMachine, routes func(*node.Node, *http.ServeMux),
) error {
	c := *config
	c.Node.StateMachine = m
	return c.run(ctx, func(ctx context.Context, s *Server, mux *http.ServeMux) (Backend, error) {
		running, err := c.start(ctx, s)
		if err == nil {
			routes(running.Node, mux)
		}
		return running, err
	})
}

// run completes c, opens the ports, and serves what start has started until it is told to stop.
func (c *Config) run(
	ctx context.Context, start func(context.Context, *Server, *http.ServeMux) (Backend, error),
) error {
	if err := c.complete(); err != nil {
		return err
	}
	ctx, release := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer release()
	context.AfterFunc(ctx, release)

	server, err := c.ListenHTTP()
	if err != nil {
		return err
	}
	defer server.Close()
	if c.Node.Transport == nil {
		t, err := c.ListenRaft()
		if err != nil {
			return err
		}
		defer t.Close()
		c.Node.Transport = t
	}
	c.describe(server)
	if rest := c.commandLine.rest(); len(rest) > 0 {
		c.log().Warn("service: the end of the command line is no flag, and sets nothing",
			"first", rest[0])
	}
	c.log().Info("service: listening", "id", c.Node.ID, "addr", c.Node.Transport.Addr(),
		"dir", c.Node.Dir, "admin", server.AdminURL()+"/")

	mux := http.NewServeMux()
	running, err := start(ctx, server, mux)
	if err != nil {
		if ctx.Err() != nil && errors.Is(err, ctx.Err()) {
			return nil // told to stop while it waited for a group
		}
		return err
	}
	return server.Serve(ctx, running, mux)
}

// isAlone reports whether the member is to bootstrap a group of one.
func (c *Config) isAlone() bool {
	return !c.hasSeeds() && len(c.Node.Peers) == 0 && c.Node.Bootstrap == node.BootstrapDefault
}

// complete fills in the member's defaults, and returns all that is wrong before a port is opened.
func (c *Config) complete() error {
	n := &c.Node
	n.Cluster, n.Logger = c.cluster(), c.log()
	if c.holdVersion != nil {
		n.Version = min(n.Version, *c.holdVersion)
	}
	if n.Transport != nil {
		c.Addr = n.Transport.Addr()
	}
	if n.Transport == nil {
		if err := errors.Join(c.environment, c.commandLine.check(), c.checkAddresses()); err != nil {
			return err // what follows would give advice for settings that were not meant
		}
	}
	errs := []error{c.check(), c.checkHTTP()}
	if n.Transport == nil {
		errs = append(errs, c.checkRaft())
	}
	if c.isAlone() {
		n.ID, n.Dir = cmp.Or(n.ID, "n1"), cmp.Or(n.Dir, filepath.Join("data", n.Cluster))
		if far := beyondLoopback(c.Addr, c.Listen); far != "" {
			errs = append(errs, fmt.Errorf("service: %s is beyond loopback, and there are no seeds, so "+
				"each machine would bootstrap a group of its own: list their --addr in --seeds", far))
		}
	} else if n.ID == "" || n.Dir == "" && (n.Store == nil || n.Snapshots == nil) {
		errs = append(errs, errors.New("service: a member of a group needs --id, a name that no other "+
			"member has, and --dir, a directory on a disk that lasts"))
	}
	if c.hasSeeds() {
		n.Bootstrap = cmp.Or(n.Bootstrap, node.BootstrapNever)
		c.Autopilot.Expect = min(c.Autopilot.Expect, cmp.Or(c.Autopilot.Voters, 3))
	}
	return errors.Join(errs...)
}

// describe adds the label with which others find the server, if they can reach it and it fits.
func (c *Config) describe(s *Server) {
	if beyondLoopback(s.url.Host) == "" && beyondLoopback(c.Addr) != "" {
		return
	}
	labels := map[string]string{admin.URLLabel: s.AdminURL()}
	maps.Copy(labels, c.Node.Labels)
	if (raft.Description{ID: c.Node.ID, Labels: labels}).Validate() == nil {
		c.Node.Labels = labels
	}
}

// member is the [Backend] of Run.
type member struct {
	*node.Node
	pilot *autopilot.Pilot // nil without seeds
}

// Stop implements [Backend].
func (m member) Stop(ctx context.Context) error {
	if m.pilot != nil {
		return m.pilot.Stop(ctx)
	}
	return m.Node.Stop(ctx)
}

// start returns when the member runs. It mounts the admin routes as early as it can.
func (c *Config) start(ctx context.Context, s *Server) (m member, err error) {
	if !c.hasSeeds() {
		if c.isAlone() {
			c.Node.Peers = []raft.Peer{{ID: c.Node.ID, Addr: c.Node.Transport.Addr()}}
		}
		if m.Node, err = node.Start(c.Node); err == nil {
			s.HandleAdmin(func(o ...admin.Option) http.Handler { return admin.Handler(m.Node, o...) })
		}
		return m, err
	}
	if m.pilot, err = autopilot.Launch(ctx, c.Node, c.Autopilot); err != nil {
		return m, err
	}
	s.HandleAdmin(func(o ...admin.Option) http.Handler { return admin.PilotHandler(m.pilot, o...) })
	if m.Node, err = m.pilot.Wait(); err != nil {
		err = errors.Join(err, stop(m.Stop))
	}
	return m, err
}
