package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"
)

// bootstrapTime is the default --timeout of raftctl bootstrap. The request to bootstrap expires when the command stops
// waiting.
const bootstrapTime = time.Minute

func (t *tool) bootstrapCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "bootstrap", Short: "Bootstrap a new group, once, on machines with an autopilot",
		Args: cobra.NoArgs, Annotations: map[string]string{allGroups: "true"},
		Long: `Machines with an autopilot and BootstrapNever wait for their group, and never bootstrap one
by themselves. This command has them do so. Name the addresses of all machines: it does nothing if
one of them knows of a group, and fails if one does not answer.

For the processes of a new cluster, it bootstraps the directory.`,
		RunE: action(func(ctx context.Context, _ []string) error { return t.bootstrap(ctx) }),
	}
	do := t.limited(c).RunE
	c.Flags().Lookup("timeout").Usage = "give up after this time (default 1m)"
	c.RunE = func(c *cobra.Command, args []string) error {
		if t.timeout == 0 {
			t.timeout = bootstrapTime
		}
		return do(c, args)
	}
	return c
}

// awaitStarts waits for up to answerTime until no process is starting. A process first has no open port, then no admin
// routes, and then does not know yet whether it has a group.
func (c *client) awaitStarts(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, min(answerTime, time.Until(c.deadline)/2))
	defer cancel()
	var waits sync.WaitGroup
	for _, addr := range c.addrs {
		waits.Go(func() {
			for {
				s, err := c.status(ctx, addr)
				if s != nil && len(s.Members) > 0 {
					cancel() // The group exists, so the other processes don't matter.
				}
				refusal, _ := errors.AsType[*failure](err)
				network, _ := errors.AsType[*net.OpError](err)
				isClosed := network != nil && network.Op == "dial"
				if (!isClosed && !isStarting(s, refusal)) || !sleep(ctx, confirmPause) {
					return
				}
			}
		})
	}
	waits.Wait()
}

func (t *tool) bootstrap(ctx context.Context) error {
	t.awaitStarts(ctx)
	v, err := t.look(ctx)
	if errors.Is(err, errHost) && t.findCluster(ctx) != nil {
		t.client = *t.directories()
		if _, err = t.awaitsBootstrap(ctx); err == nil {
			v, err = t.look(ctx)
		}
	}
	if err != nil {
		return err
	}
	for _, s := range v.answers() {
		if len(s.Members) > 0 {
			return t.print(s, "nothing to do: the group exists. Members: "+s.names())
		}
	}
	for _, s := range v.answers() {
		if !s.Seeking {
			return failed(fmt.Errorf("%s does not wait for a group to be bootstrapped: it is starting, "+
				"has heard of a group, or has no autopilot with seeds", s.ID), "look at raftctl members")
		}
	}
	if silent := slices.Sorted(maps.Keys(v.silent)); len(silent) > 0 {
		return failed(fmt.Errorf("no answer from %s, which may have a group: %s", silent[0],
			v.silent[silent[0]]), "start it; if you know that it has no data, leave its address out")
	}
	s, raw, err := call(ctx, &t.client, request{path: "/bootstrap"},
		func(s status) bool { return s.ID != "" && !s.Starting })
	if err != nil {
		return err
	}
	if len(s.Members) == 0 {
		return t.print(raw, "done. There is a group, and "+string(s.ID)+" is joining it")
	}
	return t.print(raw, "done. Members: "+s.names())
}
