package remote

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"time"
)

// BootstrapTime is the default --timeout of raftctl bootstrap. The request to bootstrap expires when the command stops
// waiting.
const BootstrapTime = time.Minute

// awaitStarts waits for up to AnswerTime until no process is starting. A process first has no open port, then no admin
// routes, and then does not know yet whether it has a group.
func (c *Client) awaitStarts(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, min(AnswerTime, time.Until(c.deadline)/2))
	defer cancel()
	var waits sync.WaitGroup
	for _, addr := range c.addrs {
		waits.Go(func() {
			for {
				s, err := c.status(ctx, addr)
				if s != nil && len(s.Members) > 0 {
					cancel() // The group exists, so the other processes don't matter.
				}
				refusal, _ := errors.AsType[*Failure](err)
				network, _ := errors.AsType[*net.OpError](err)
				isClosed := network != nil && network.Op == "dial"
				if (!isClosed && !IsStarting(s, refusal)) || !Sleep(ctx, ConfirmPause) {
					return
				}
			}
		})
	}
	waits.Wait()
}

// Bootstrap asks the waiting machines to bootstrap their group, unless the group exists. It returns one member's status.
func (c *Client) Bootstrap(ctx context.Context) (_ *Status, existed bool, _ error) {
	c.awaitStarts(ctx)
	v, err := c.Look(ctx)
	if errors.Is(err, ErrHost) && c.FindCluster(ctx) != nil {
		c = c.Directories()
		if _, err = c.AwaitsBootstrap(ctx); err == nil {
			v, err = c.Look(ctx)
		}
	}
	if err != nil {
		return nil, false, err
	}
	for _, s := range v.Answers() {
		if len(s.Members) > 0 {
			return s, true, nil
		}
	}
	for _, s := range v.Answers() {
		if !s.Seeking {
			return nil, false, Failed(fmt.Errorf("%s does not wait for a group to be bootstrapped: it is starting, "+
				"has heard of a group, or has no autopilot with seeds", s.ID), "look at raftctl members. A program without "+
				"the autopilot needs no raftctl bootstrap: start one voter once with Options.Bootstrap set to "+
				"BootstrapIfEmpty, or make the members from a backup with raftctl dir import")
		}
	}
	if silent := slices.Sorted(maps.Keys(v.Silent)); len(silent) > 0 {
		return nil, false, Failed(fmt.Errorf("no answer from %s, which may have a group: %s", silent[0],
			v.Silent[silent[0]]), "start it; if you know that it has no data, leave its address out")
	}
	s, raw, err := Call(ctx, c, Request{Path: "/bootstrap"},
		func(s Status) bool { return s.ID != "" && !s.Starting })
	if err != nil {
		return nil, false, err
	}
	s.raw = raw
	return &s, false, nil
}
