package cluster

import (
	"cmp"
	"context"
	"time"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/callerr"
	"github.com/jraft-go/jraft/internal/handle"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/internal/routecalls"
	"github.com/jraft-go/jraft/raft"
)

// This file gives a command the idempotency key of its HTTP request. Package routecalls has the rules.

// apply is [route.do] for a command. It adds the request's key, unless package typed has done so.
func (r *route) apply(ctx context.Context, call *groupCall) (answer groupAnswer, err error) {
	request, lacksKey := routecalls.RequestOf(ctx), false
	if request.HasKey() {
		lacksKey, _ = r.machine().LacksKey(call.body)
	}
	if !lacksKey {
		return r.do(ctx, call)
	}
	cmd, isAnswered := call.body, false
	err = request.SendWithKey(ctx, r, func(key routecalls.Key) (err error) {
		call.body = r.machine().WithKey(cmd, key)
		answer, err = r.do(ctx, call)
		isAnswered = err == nil
		return cmp.Or(err, r.machine().KeyRefusal(answer.value()))
	})
	if isAnswered {
		return answer, nil
	}
	return answer, callerr.Unchecked(err, callerr.ErrKeyUnchecked)
}

func (r *route) machine() bridge.Machine { return bridge.MachineOf(r.c.router.sample) }

// KeyTable implements routecalls.Target.
func (r *route) KeyTable() routecalls.Table { return routecalls.Table{Owner: r.c, Group: r.name} }

// Only release 15 needs the rest of this file. Any process may have served the first attempt of a request, even one without a
// replica of the group.

// requestKeysLabel marks a process that gives commands the key of their request.
const requestKeysLabel = "jraft/request-keys"

func runsRelease15(p directory.Process) bool { return p.Labels[requestKeysLabel] == "" }

// CheckRetry implements routecalls.Target.
func (r *route) CheckRetry(ctx context.Context) error {
	c := r.c
	if err := c.awaitFirstSync(ctx); err != nil {
		return callError("apply", r.name, raft.NotAppended, err)
	}
	if c.anyProcess(runsRelease15) || c.router.hasRelease15.Load() ||
		time.Since(handle.Open(c.host).Upgraded.Time()) <= r.machine().KeyLifetime() {
		return routecalls.ErrUpgrading
	}
	return nil
}

// watchUpgrade records when the last process of release 15 is upgraded or forgotten.
func (c *Cluster) watchUpgrade() {
	had := &c.router.hasRelease15
	had.Store(c.anyProcess(runsRelease15))
	c.dir.watch(func(directory.Changes) {
		switch has := c.anyProcess(runsRelease15); {
		// A new process that replays the directory's log must not take an old upgrade for a present one.
		case has && c.dir.current.Load():
			had.Store(true)
		case !has && had.Load():
			if err := handle.Open(c.host).Upgraded.Record(time.Now()); err != nil {
				c.log.Warn("cluster: the end of the upgrade is known only until this process ends; check the disk", "error", err)
			}
			had.Store(false)
		}
	})
}
