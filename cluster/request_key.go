package cluster

import (
	"cmp"
	"context"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/callerr"
	"github.com/jraft-go/jraft/internal/routecalls"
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

// CheckRetry implements routecalls.Target.
func (*route) CheckRetry() error { return nil }
