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
		RunE: action(func(ctx context.Context, _ []string) error {
			switch s, existed, err := t.bootstrap(ctx); {
			case err != nil:
				return err
			case existed:
				return t.print(s, "nothing to do: the group exists. Members: "+s.names())
			case len(s.Members) == 0:
				return t.print(s, "done. There is a group, and "+string(s.ID)+" is joining it")
			default:
				return t.print(s, "done. Members: "+s.names())
			}
		}),
	}
	return t.limitedTo(c, bootstrapTime, "1m")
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

// bootstrap asks the waiting machines to bootstrap their group, unless the group exists. It returns one member's status.
func (c *client) bootstrap(ctx context.Context) (_ *status, existed bool, _ error) {
	c.awaitStarts(ctx)
	v, err := c.look(ctx)
	if errors.Is(err, errHost) && c.findCluster(ctx) != nil {
		c = c.directories()
		if _, err = c.awaitsBootstrap(ctx); err == nil {
			v, err = c.look(ctx)
		}
	}
	if err != nil {
		return nil, false, err
	}
	for _, s := range v.answers() {
		if len(s.Members) > 0 {
			return s, true, nil
		}
	}
	for _, s := range v.answers() {
		if !s.Seeking {
			return nil, false, failed(fmt.Errorf("%s does not wait for a group to be bootstrapped: it is starting, "+
				"has heard of a group, or has no autopilot with seeds", s.ID), "look at raftctl members")
		}
	}
	if silent := slices.Sorted(maps.Keys(v.silent)); len(silent) > 0 {
		return nil, false, failed(fmt.Errorf("no answer from %s, which may have a group: %s", silent[0],
			v.silent[silent[0]]), "start it; if you know that it has no data, leave its address out")
	}
	s, raw, err := call(ctx, c, request{path: "/bootstrap"},
		func(s status) bool { return s.ID != "" && !s.Starting })
	if err != nil {
		return nil, false, err
	}
	s.raw = raw
	return &s, false, nil
}
