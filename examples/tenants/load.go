package main

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// tenants exist for the whole demo. In addition, the demo keeps creating and deleting tenants, which it calls guests.
var tenants = []string{
	"acme", "bolt", "cask", "dune", "echo", "fern", "gale", "hive", "iris", "jade", "kelp", "loom",
}

// load runs the demo's clients. Each permanent tenant has one client, and one more client keeps creating and deleting
// temporary tenants.
type load struct {
	*machines
	// ctx is canceled when a client fails, with that client's error as the cause.
	ctx     context.Context
	fail    context.CancelCauseFunc
	clients sync.WaitGroup
	ending  atomic.Bool

	jobs, guests atomic.Int64
	enqueued     []uint64 // the number of jobs of each tenant
}

func newLoad(ctx context.Context, m *machines) *load {
	l := &load{machines: m, enqueued: make([]uint64, len(tenants))}
	l.ctx, l.fail = context.WithCancelCause(ctx)
	return l
}

func (l *load) start() error {
	for i, name := range tenants {
		if err := l.request(l.ctx, "PUT", "/tenants/"+name, nil); err != nil {
			return err
		}
		l.repeat(func() error { return l.enqueue(name, &l.enqueued[i]) })
	}
	l.repeat(l.visit)
	return nil
}

func (l *load) repeat(f func() error) {
	l.clients.Go(func() {
		for tick := time.Tick(100 * time.Millisecond); !l.ending.Load() && l.ctx.Err() == nil; <-tick {
			if err := f(); err != nil {
				l.fail(err)
			}
		}
	})
}

// enqueue adds a job to a tenant's queue, and checks the returned job ID. IDs are consecutive and each queue has only
// one client, so an unexpected ID means that a job was lost or added twice.
func (l *load) enqueue(tenant string, count *uint64) error {
	var job struct{ ID uint64 }
	if err := l.request(l.ctx, "POST", "/tenants/"+tenant+"/jobs?payload=work", &job); err != nil {
		return err
	}
	*count++
	if job.ID != *count {
		return fmt.Errorf("job number %d of %s has got the id %d", *count, tenant, job.ID)
	}
	l.jobs.Add(1)
	return nil
}

// visit creates a temporary tenant, adds a job to its queue, and deletes the tenant.
func (l *load) visit() error {
	name := fmt.Sprint("guest", l.guests.Add(1))
	if err := l.request(l.ctx, "PUT", "/tenants/"+name, nil); err != nil {
		return err
	}
	if err := l.enqueue(name, new(uint64)); err != nil {
		return err
	}
	return l.request(l.ctx, "DELETE", "/tenants/"+name, nil)
}

// finish stops the clients after their current requests. It then adds one more job for each tenant, because the new
// job's sequential ID reveals whether the previous job was lost or duplicated.
func (l *load) finish() error {
	l.ending.Store(true)
	l.clients.Wait()
	for i, name := range tenants {
		if err := l.enqueue(name, &l.enqueued[i]); err != nil {
			l.fail(err)
		}
	}
	return context.Cause(l.ctx)
}

func (l *load) stop() {
	l.fail(nil)
	l.clients.Wait()
}
